package client

// holdState is where a hold is in the table "How a hold ends" of docs/sdk-reference.md. A hold that is
// streaming has one of these states too, and a stream that will settle it.
//
//	holdHeld ──lose──▶ holdLost ──timeOut──▶ holdOverdue
//	   │ end              │ end
//	   ▼                  ▼
//	holdEnded          holdEndedLost
//
// Any other event leaves the state as it is.
type holdState uint8

const (
	holdHeld      holdState = iota // the units are set aside, and the work may report
	holdLost                       // others may be using the units, but the work may still report
	holdEnded                      // a commit or a cancel has been chosen
	holdEndedLost                  // that happened after a loss
	holdOverdue                    // the work outlasted a loss by lostWorkTime, so the client commits without it
)

// lose is the event that the renewals have failed.
func (s holdState) lose() holdState {
	if s == holdHeld {
		return holdLost
	}
	return s
}

// timeOut is the event that lostWorkTime has passed since the loss.
func (s holdState) timeOut() holdState {
	if s == holdLost {
		return holdOverdue
	}
	return s
}

// end is the event that a commit or a cancel is chosen.
func (s holdState) end() holdState {
	switch s {
	case holdHeld:
		return holdEnded
	case holdLost:
		return holdEndedLost
	}
	return s
}

// ended reports whether it is too late for a report or a stream.
func (s holdState) ended() bool { return s != holdHeld && s != holdLost }

// lost reports whether the hold was lost before it ended.
func (s holdState) lost() bool { return s != holdHeld && s != holdEnded }

// delivery is what has become of the settlement of a hold that has ended.
type delivery uint8

const (
	deliveryDirect  delivery = iota // its caller is sending it, or has the cluster's answer
	deliveryQueued                  // it got no answer, and is retried in the background
	deliveryRefused                 // it is a commit with invalid options, so another commit or the estimate replaces it
)

// deliveryAfter returns what becomes of s if its first attempt ends with err.
func deliveryAfter(s *settlement, err error) delivery {
	if unanswered(err) {
		return deliveryQueued
	}
	if invalid(err) && s.commits() && len(s.args) > len(s.instead) {
		return deliveryRefused
	}
	return deliveryDirect
}

func (h *Hold) currentState() holdState {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.state
}

func (h *Hold) lose() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state = h.state.lose()
}

// timeOut reports whether the hold has become overdue. One with a stream does not, because the loss has ended that.
func (h *Hold) timeOut() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stream == nil {
		h.state = h.state.timeOut()
	}
	return h.state == holdOverdue
}
