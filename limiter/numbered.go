package limiter

import (
	"crypto/rand"
	"sync"

	"limitd/fsm"
	"limitd/limiter/internal/call"
)

// A numbered batch takes effect once, however often it is sent; package slot has the leader's side.
// This file has the sender's. A follower numbers what it forwards, and limitd proxy what it sends to a node.

// Slot is the random name under which a sender numbers its batches.
type Slot = call.Slot

// Attempt describes a batch that its client numbers and resends itself, as limitd proxy does.
type Attempt struct {
	Slot   Slot
	Number uint64 // 0 below fsm.VersionBatches; a resend of writes then fails
	Length int    // of what the client has sent; it tells equal calls at different places of a pipeline apart
	Again  bool   // an earlier copy may have taken effect; Do also sets it if this one may have
	Last   bool   // no further copy follows, so a policy's on_error applies

	// Do and Wait set these.
	Decided  bool // the leader has answered under this number, or without one has changed something: the answers are final
	Retry    bool // the answers do not count: the client must send the batch again
	Renumber bool // with Retry: nothing was charged, and the next copy needs a new number
}

// resent reports whether the batch is a client's resend. a may be nil.
func (a *Attempt) resent() bool { return a != nil && a.Again }

// conclude sets the result of an attempt from the answers of its calls.
func (a *Attempt) conclude(calls []Call) {
	if a.Again {
		doubtUnanswered(calls)
	}
	unanswered := false
	for i := range calls {
		c := &calls[i]
		if c.Status == InDoubt {
			a.Again, a.Decided = true, false
		}
		if call.Unanswered(c) && c.Status != Busy { // another node would have the same busy leader
			unanswered = true
		}
	}
	a.Retry = unanswered && !a.Decided && !a.Last
}

// doubtUnanswered sets the status of the unanswered calls of a batch of which some copy may have
// taken effect. The refusal of another copy says nothing about that one.
func doubtUnanswered(calls []Call) {
	for i := range calls {
		if c := &calls[i]; call.Unanswered(c) && !c.ReadOnly() {
			call.Fail(c, InDoubt)
		}
	}
}

func mayWrite(calls []Call) bool {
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
		var name Slot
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
func (l *Limiter) forwardOnce(c *Chunk, calls []Call, deadline int64) (n int, refused bool) {
	var id call.BatchID
	if mayWrite(calls) {
		id = l.slots.take()
		defer l.slots.release(&id)
		id.Owner = calls[0].Owner
		id.Digest = call.RequestDigest(c.request(), 0)
	}
	n, refused = l.sendCopy(c, &id, calls, deadline)
	if id.Again {
		l.deliver(c, &id, calls, &retries{deadline: deadline, patient: true})
		doubtUnanswered(calls)
		return len(calls), false
	}
	if n < len(calls) && calls[n].Status == Busy {
		return len(calls), false
	}
	return n, refused
}

const notNumbered = "INDOUBT a node failed during this call, which cannot be resent until all members are upgraded; perhaps charged, do not retry blindly"

// agreeUnnumbered is agreeAttempt below fsm.VersionBatches. No record would stop another copy, so the
// client may send one only if this one has certainly changed nothing.
func (l *Limiter) agreeUnnumbered(c *Chunk, calls []Call, deadline int64) {
	a := c.Attempt
	if a.Again {
		for i := range calls {
			calls[i].Status, calls[i].Detail = InDoubt, notNumbered
		}
		return
	}
	l.agreeExcept("", c, calls, deadline)
	for i := range calls {
		a.Decided = a.Decided || calls[i].MayHaveChanged()
	}
}

// agreeAttempt is agree for a batch that has its client's number. Unlike a follower's batch, it cannot be
// split, because another node must be able to send the same calls.
func (l *Limiter) agreeAttempt(c *Chunk, calls []Call, deadline int64) {
	a := c.Attempt
	if l.node.EntryVersion() < fsm.VersionBatches {
		call.FailAll(calls, Loading) // the client has seen the level elsewhere, so this node is behind
		return
	}
	if l.encode(c, calls) < len(calls) {
		for i := range calls {
			refuseTooLarge(&calls[i])
		}
		return
	}
	id := call.BatchID{Owner: calls[0].Owner, Slot: a.Slot, Number: a.Number, Again: a.Again}
	id.Digest = call.RequestDigest(c.request(), a.Length)
	a.Decided = l.deliver(c, &id, calls, &retries{deadline: deadline})
	a.Again = id.Again
}

// deliver sends copies of a numbered batch until one is answered in whole, and reports whether that
// happened. If not, the unanswered calls have the status of the last refusal.
func (l *Limiter) deliver(c *Chunk, id *call.BatchID, calls []Call, retry *retries) bool {
	for {
		begun := l.clock.Now()
		n, refused := l.sendCopy(c, id, calls, retry.deadline)
		if n == len(calls) {
			return true
		}
		if !id.Again && calls[n].Status == Busy {
			return false
		}
		id.Again = id.Again || n > 0
		if s := l.awaitRetry(retry, begun, refused); s != OK {
			call.FailAll(calls[n:], s)
			return false
		}
	}
}

// sendCopy sends the batch in c.frame once, to this node's rounds or to the leader. The first n calls
// then have their answers, and the status of the others says why they have none. If those may have
// taken effect, it sets id.Again. refused says that no leader took the batch.
func (l *Limiter) sendCopy(c *Chunk, id *call.BatchID, calls []Call, deadline int64) (n int, refused bool) {
	rest := TryAgain
	if l.node.Leading() {
		var s Status
		n, s = l.decideHere(c, id, calls, deadline)
		if s != OK {
			rest = s
		}
	} else {
		frame := c.request()
		if id.Number != 0 {
			frame = c.frame
			call.PutBatchHeader(frame, id)
		}
		reply, outcome := l.node.Forward(frame, l.clock.Until(deadline))
		refused = outcome == fsm.Refused
		s := InDoubt
		if outcome == fsm.Applied {
			n, s = l.takeReply(c, calls, reply)
		}
		if s != OK && !refused && id.Number != 0 {
			rest = InDoubt
		}
	}
	call.FailAll(calls[n:], rest)

	n = answered(calls)
	for i := n; i < len(calls); i++ {
		id.Again = id.Again || calls[i].Status == InDoubt
	}
	return n, refused
}

// answered returns the number of calls before those at the end that have no answer.
func answered(calls []Call) int {
	n := len(calls)
	for n > 0 && call.Unanswered(&calls[n-1]) {
		n--
	}
	return n
}
