package check

import (
	"cmp"
	"slices"
)

// verifyRealTimeOrder verifies that a ranking of the agreed decisions fits what clients saw: if one
// operation ended before another began, its decision does not rank higher. checkMonotone ranks by
// cluster time and checkWitness by the agreed order. In a message, higher describes a higher rank.
//
// It skips unanswered operations and surplus copies, which may be decided after the client has
// moved on.
func verifyRealTimeOrder(e *evidence, r *result, higher string, rank func(*decision) int64) {
	var byStart []*decision
	for _, d := range e.agreed() {
		if d.opAnswered() && !d.surplus {
			byStart = append(byStart, d)
		}
	}
	byEnd := slices.Clone(byStart)
	slices.SortStableFunc(byStart, func(a, b *decision) int { return cmp.Compare(a.op.start(), b.op.start()) })
	slices.SortStableFunc(byEnd, func(a, b *decision) int { return cmp.Compare(a.op.end(), b.op.end()) })

	var highest *decision // among those whose operation ended before d's began
	for _, d := range byStart {
		r.Checked++
		for len(byEnd) > 0 && byEnd[0].op.end() < d.op.start() {
			if highest == nil || rank(byEnd[0]) > rank(highest) {
				highest = byEnd[0]
			}
			byEnd = byEnd[1:]
		}
		if highest != nil && rank(highest) > rank(d) {
			x := example("%s was decided %s than %s, which began after it had ended", highest.op, higher, d.op)
			r.violation(x.onKey(d.op.keyName()).onNode(d.row.Node).withDecision(highest).withDecision(d))
		}
	}
}
