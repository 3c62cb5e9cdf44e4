package forward

import (
	"crypto/rand"
	"sync"
	"time"

	"limitd/fsm"
	"limitd/limiter/internal/call"
)

// doubtUnanswered sets the status of the unanswered calls of a batch of which some copy may have
// taken effect. The refusal of another copy says nothing about that one.
func doubtUnanswered(calls []call.Call) {
	for i := range calls {
		if c := &calls[i]; call.Unanswered(c) && !c.ReadOnly() {
			call.Fail(c, call.InDoubt)
		}
	}
}

func mayWrite(calls []call.Call) bool {
	for i := range calls {
		if !calls[i].ReadOnly() {
			return true
		}
	}
	return false
}

// freeSlots are the slots of a node that have no batch under way. The one that was used last is
// taken first, so that the leader keeps as few records as possible.
type freeSlots struct {
	mu   sync.Mutex
	last []call.BatchID // the latest batch of each
}

// take returns the next number of a free slot.
func (s *freeSlots) take() call.BatchID {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.last)
	if n == 0 {
		var name call.Slot
		rand.Read(name[:])
		return call.BatchID{Slot: name, Number: 1}
	}
	last := s.last[n-1]
	s.last = s.last[:n-1]
	return call.BatchID{Slot: last.Slot, Number: last.Number + 1}
}

func (s *freeSlots) release(last *call.BatchID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = append(s.last, *last)
}

// forwardOnce is route on a follower, for the calls in c.frame. It numbers them, and resends them if
// the reply is lost. Reads need no number, because they can be decided twice.
func (s *Sender) forwardOnce(c Client, calls []call.Call, deadline int64) (n int, refused bool) {
	var id call.BatchID
	if mayWrite(calls) {
		id = s.slots.take()
		defer s.slots.release(&id)
		id.Owner = calls[0].Owner
		id.Digest = call.RequestDigest(c.request(), 0)
	}
	n, refused = s.sendCopy(c, &id, calls, deadline)
	if id.Again {
		s.deliver(c, &id, calls, &retries{deadline: deadline, patient: true})
		doubtUnanswered(calls)
		return len(calls), false
	}
	if n < len(calls) && calls[n].Status == call.Busy {
		return len(calls), false
	}
	return n, refused
}

// deliver sends copies of a numbered batch until one is answered in whole, and reports whether that
// happened. If not, the unanswered calls have the status of the last refusal.
func (s *Sender) deliver(c Client, id *call.BatchID, calls []call.Call, retry *retries) bool {
	first := s.clock.Now()
	for begun := first; ; begun = s.clock.Now() {
		if s.outdated(c.Attempt, time.Duration(begun-first)) {
			c.Attempt.Returned = true
			call.FailAll(calls, call.TryAgain)
			return false
		}
		n, refused := s.sendCopy(c, id, calls, retry.deadline)
		if n == len(calls) {
			return true
		}
		if !id.Again && calls[n].Status == call.Busy {
			return false
		}
		id.Again = id.Again || n > 0
		if status := s.awaitRetry(retry, begun, refused); status != call.OK {
			call.FailAll(calls[n:], status)
			return false
		}
	}
}

// sendCopy sends the batch in c.frame once, to this node's rounds or to the leader. The first n calls
// then have their answers, and the status of the others says why they have none. If those may have
// taken effect, it sets id.Again. refused says that no leader took the batch.
func (s *Sender) sendCopy(c Client, id *call.BatchID, calls []call.Call, deadline int64) (n int, refused bool) {
	rest := call.TryAgain
	if s.node.Leading() {
		var status call.Status
		n, status = s.decideHere(c, id, calls, deadline)
		if status != call.OK {
			rest = status
		}
	} else {
		frame := c.request()
		if id.Number != 0 {
			frame = c.frame
			call.PutBatchHeader(frame, id)
		}
		reply, outcome := s.node.Forward(frame, s.clock.Until(deadline))
		refused = outcome == fsm.Refused
		status := call.InDoubt
		if outcome == fsm.Applied {
			n, status = s.takeReply(c, calls, reply)
		}
		if status != call.OK && !refused && id.Number != 0 {
			rest = call.InDoubt
		}
	}
	call.FailAll(calls[n:], rest)

	n = answered(calls)
	id.Again = id.Again || anyInDoubt(calls[n:])
	return n, refused
}

func anyInDoubt(calls []call.Call) bool {
	for i := range calls {
		if calls[i].Status == call.InDoubt {
			return true
		}
	}
	return false
}

// answered returns the number of calls before those at the end that have no answer.
func answered(calls []call.Call) int {
	n := len(calls)
	for n > 0 && call.Unanswered(&calls[n-1]) {
		n--
	}
	return n
}
