package forward

import (
	"time"

	"limitd/fsm"
	"limitd/limiter/internal/call"
)

// Attempt describes a batch that its client numbers and resends itself, as limitd proxy does.
type Attempt struct {
	// Deprecated: it has no effect. Use Limiter.Stage for batches that should share a round.
	Followed bool

	Slot   call.Slot
	Number uint64 // 0 below fsm.VersionBatches; a resend of writes then fails
	Length int    // of what the client has sent; it tells equal calls at different places of a pipeline apart
	Again  bool   // an earlier copy may have taken effect; Limiter.Do also sets it if this one may have
	Last   bool   // no further copy follows, so a policy's on_error applies

	Timeout time.Duration // shortens the request timeout, unless it is 0

	// Link is the connection of a client that may abandon its batches, or nil. A node that has had to wait for a
	// leader returns such a batch, because only the client knows whether it is still wanted. Nor does it forward
	// one from a closed link, as a former leader finds them when it wakes from a hang.
	Link interface{ PeerClosed() bool }

	// Limiter.Do and Limiter.Wait set these.
	Decided  bool // the leader has answered under this number, or without one has changed something: the answers are final
	Retry    bool // the answers do not count: the client must send the batch again
	Returned bool // with Retry: this node has not passed the batch on (see Link), and should get the next copy
	Renumber bool // with Retry: nothing was charged, and the next copy needs a new number
}

// keepCopy is for how long a node may itself repeat an attempt. It is well below the timeout of any application.
const keepCopy = 10 * time.Millisecond

// outdated reports whether a copy that this node has had for some time must not be sent. a may be nil.
func (s *Sender) outdated(a *Attempt, kept time.Duration) bool {
	if a == nil || a.Link == nil || a.Number == 0 { // without a number, the client could not resend it
		return false
	}
	if kept > keepCopy && !a.Last {
		return true
	}
	return !s.node.Leading() && a.Link.PeerClosed()
}

// Resent reports whether the batch is a client's resend. a may be nil.
func Resent(a *Attempt) bool { return a != nil && a.Again }

// Conclude sets the result of an attempt from the answers of its calls.
func Conclude(a *Attempt, calls []call.Call) {
	if a.Again {
		doubtUnanswered(calls)
	}
	unanswered := false
	for i := range calls {
		c := &calls[i]
		if c.Status == call.InDoubt {
			a.Again, a.Decided = true, false
		}
		if call.Unanswered(c) && c.Status != call.Busy { // another node would have the same busy leader
			unanswered = true
		}
	}
	a.Retry = unanswered && !a.Decided && !a.Last
}

// submitNumbered is Submit for a batch that has its client's number. Unlike a follower's batch, it cannot be
// split, because another node must be able to send the same calls.
func (s *Sender) submitNumbered(c Client, calls []call.Call, deadline int64) {
	a := c.Attempt
	if s.node.EntryVersion() < fsm.VersionBatches {
		call.FailAll(calls, call.Loading) // the client has seen the level elsewhere, so this node is behind
		return
	}
	if s.encode(c, calls) < len(calls) {
		for i := range calls {
			refuseTooLarge(&calls[i])
		}
		return
	}
	id := c.attemptID(calls)
	a.Decided = s.deliver(c, &id, calls, &retries{deadline: deadline})
	a.Again = id.Again
}

// attemptID identifies the batch in c.frame by its client's number.
func (c Client) attemptID(calls []call.Call) call.BatchID {
	a := c.Attempt
	return call.BatchID{Owner: calls[0].Owner, Slot: a.Slot, Number: a.Number, Again: a.Again, Digest: call.RequestDigest(c.request(), a.Length)}
}

const notNumbered = "INDOUBT a node failed during this call, which cannot be resent until all members are upgraded; perhaps charged, do not retry blindly"

// submitUnnumbered is submitNumbered below fsm.VersionBatches. No record would stop another copy, so the
// client may send one only if this one has certainly changed nothing.
func (s *Sender) submitUnnumbered(c Client, calls []call.Call, deadline int64) {
	a := c.Attempt
	if a.Again {
		for i := range calls {
			calls[i].Status, calls[i].Detail = call.InDoubt, notNumbered
		}
		return
	}
	s.submitAvoiding("", c, calls, deadline)
	for i := range calls {
		a.Decided = a.Decided || calls[i].MayHaveChanged()
	}
}
