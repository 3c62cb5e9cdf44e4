package forward

import (
	"limitd/fsm"
	"limitd/limiter/internal/call"
)

// forwardUnnumbered is route on a follower below fsm.VersionBatches, for the calls in c.frame.
func (s *Sender) forwardUnnumbered(except string, c Client, calls []call.Call, deadline int64) (n int, status call.Status, refused bool) {
	reply, leader, o := s.node.ForwardExcept(except, c.request(), s.clock.Until(deadline))
	switch o {
	case fsm.Applied:
		n, status = s.takeReply(c, calls, reply)
		return n, status, false
	case fsm.Refused:
		return 0, call.OK, true
	}
	// The reply was lost, so the leader may have charged any call that can write.
	for i := range calls {
		if calls[i].ReadOnly() {
			call.Fail(&calls[i], call.TryAgain)
		} else {
			call.Fail(&calls[i], call.InDoubt)
		}
	}
	if except == "" && leader != "" {
		s.resend(c, calls, leader, deadline)
	}
	return len(calls), call.OK, false
}

// resend sends the calls that are in doubt to the successor of the leader named by lost, in order and
// once, if their ID makes that safe. From fsm.VersionBatches on, forwardOnce resends all calls instead.
//
// The same leader is never asked again, because the first copy could still be decided after
// the second was answered. Once a successor decides, the first copy has taken effect or
// never will.
func (s *Sender) resend(c Client, calls []call.Call, lost string, deadline int64) {
	// A later write other than a charge may have undone a call or removed its ID.
	first := len(calls)
	for first > 0 && readsOrCharges(&calls[first-1]) {
		first--
	}
	var again []call.Call
	var places []int
	for i := first; i < len(calls); i++ {
		if c := &calls[i]; c.Status == call.InDoubt && len(c.ID) > 0 && call.IDTTL(c, s.cfg.IDTTL) >= 2*s.cfg.RequestTimeout {
			again, places = append(again, *c), append(places, i)
		}
	}
	if len(again) == 0 {
		return
	}
	s.submitAvoiding(lost, c, again, deadline)
	for i, place := range places {
		if again[i].Status == call.OK { // an error says nothing about the first copy
			calls[place] = again[i]
		}
	}
}

func readsOrCharges(c *call.Call) bool {
	if c.ReadOnly() {
		return true
	}
	return c.Decides() && !call.Frees(c)
}
