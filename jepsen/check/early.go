package check

import (
	"iter"
	"reflect"
	"slices"

	"limitd/trace"
)

// An early answer is traced twice: in a row of kind early before the reply, and again in the row of
// its round if the leader lives to close that. The first becomes a decision in evidence.early. The
// second becomes an ordinary agreed decision with call.Early set, if the round is agreed.

// joinEarly fills e.early, and marks the lost answers and the operations that received them.
func (e *evidence) joinEarly() {
	earlyAnswers := map[uint64]int{} // by tag
	for _, rd := range e.rounds {
		for _, r := range rd.earlyRows {
			for pos := range r.Calls {
				d := e.newDecision(r, pos)
				d.round = rd
				d.lost = !rd.agreed() || !rd.contains(d.call)
				e.early = append(e.early, d)
				earlyAnswers[d.call.Tag]++
			}
		}
	}
	for _, d := range e.early {
		if !d.opAnswered() {
			continue
		}
		tag := d.call.Tag
		hasOrdinaryCopy := slices.ContainsFunc(e.decisionsByTag[tag], func(c *decision) bool { return !c.call.Early })
		d.onlyCopy = earlyAnswers[tag] == 1 && !hasOrdinaryCopy
		if d.lost && e.lossExcusesOp(d) {
			d.op.lost = true
		}
	}
}

// contains reports whether the round's row has an early call with the same arguments and answer.
func (r *round) contains(early *trace.Call) bool {
	return slices.ContainsFunc(r.row.Calls, func(c trace.Call) bool {
		// These fields depend on the row that the call is in. checkWitness verifies the reply's time.
		c.At = early.At
		c.Early = early.Early
		return reflect.DeepEqual(&c, early)
	})
}

// lossExcusesOp reports whether the operation of the lost answer d counts as lost, so that the
// general checkers leave it out.
func (e *evidence) lossExcusesOp(d *decision) bool {
	o := d.op
	if !o.invoke.Async {
		return false // a synchronous operation must never be lost
	}
	if !d.mayHaveAnswered(o) {
		return false // the client got another answer
	}
	// The resend of a lost write can get the same answer, and it waits for its commit.
	return !slices.ContainsFunc(e.decisionsByTag[d.call.Tag], func(resend *decision) bool {
		return resend.writes() && resend.mayHaveAnswered(o)
	})
}

// earlyWithPending yields each early answer with the writes that were pending at it, oldest first.
// A write is pending if the same process has answered it early and does not yet know its outcome.
// Only one entry is in flight, so such a write is in the answer's own round or in the previous one.
func (e *evidence) earlyWithPending() iter.Seq2[*decision, []*decision] {
	return func(yield func(*decision, []*decision) bool) {
		writes := map[*round][]*decision{} // so far
		for _, d := range e.early {
			pending := writes[d.round]
			previous := d.round.previous
			if previous != nil && previous.unresolvedAt(d.row.Boot) {
				pending = slices.Concat(writes[previous], pending)
			}
			if !yield(d, pending) {
				return
			}
			if d.writes() {
				writes[d.round] = append(writes[d.round], d)
			}
		}
	}
}

// unresolvedAt reports whether the leader did not know the round's outcome at a boot time.
func (r *round) unresolvedAt(boot int64) bool { return r.resolvedAt == 0 || r.resolvedAt > boot }
