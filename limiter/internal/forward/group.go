package forward

import (
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/rounds"
)

// Stage adds the first copy of a numbered batch to a group for this node's rounds, unless the batch is
// too large. Once the group is submitted, the caller must call [Await].
func (s *Sender) Stage(g *rounds.Group, c Client, calls []call.Call, deadline int64) bool {
	var id call.BatchID // reads need no number
	if mayWrite(calls) {
		if s.encode(c, calls) < len(calls) {
			return false
		}
		id = c.attemptID(calls)
	}
	s.rounds.Stage(g, c.ownTask(), &id, calls, deadline)
	return true
}

// Await waits for the answers of a staged batch. Unlike [Sender.Submit], it does not look for another
// leader, because the group's batches would do that one after the other. Undecided calls get TryAgain,
// so the proxy sends another copy.
func Await(c Client, calls []call.Call) {
	n, at := c.task.Await()
	c.notePosition(at)
	call.FailAll(calls[n:], call.TryAgain)
	if !mayWrite(calls) {
		return
	}
	// If only the first calls were decided, the next copy is a resend, and gets their stored answers. But if
	// the others were refused as Busy, all answers are final, and the client sends no further copy.
	n = answered(calls)
	c.Attempt.Decided = n == len(calls)
	c.Attempt.Again = anyInDoubt(calls[n:]) || (n > 0 && n < len(calls) && calls[n].Status != call.Busy)
}
