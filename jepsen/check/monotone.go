package check

import "limitd/trace"

// checkMonotone verifies that cluster time never goes back, and advances with the leader's clock. A
// row's At is the time of a decision, and its field T is the time stored in the node's state.
//
//   - Each entry of the lineage is decided no earlier than the stored time, and sets that to its own.
//   - The stored time never decreases within a process.
//   - The times of the agreed decisions never decrease.
//   - If one operation ended before another began, it was not decided at a later time.
//   - Within a term, cluster time minus the leader's boot time is constant.
//
// A correct system passes because a leader starts no earlier than the last entry's time, and from
// then on adds only what elapses on its boot clock.
//
// It trusts the boot clocks, and that nodes trace the times that they use. It does not detect a jump
// ahead between two terms; checkOverAdmissionWall reports one that admits too much. The times of
// local answers are left to checkLocalDenials.
func checkMonotone(e *evidence, r *result) {
	verifyEntryTimes(e, r)
	for _, n := range e.nodes {
		verifyStoredTimes(r, n)
	}
	verifyDecisionTimes(e, r)
	verifyRealTimeOrder(e, r, "at a later time", func(d *decision) int64 { return d.row.At })
	verifyTermOffsets(e, r)
}

func verifyEntryTimes(e *evidence, r *result) {
	var stored int64
	for _, ent := range e.lineage {
		r.Checked++
		if ent.At < stored || ent.T != ent.At {
			r.violation(ent.example("entry %d was decided at %d and made T %d, after T was %d", ent.Index, ent.At, ent.T, stored))
		}
		stored = max(stored, ent.T)
	}
}

func verifyStoredTimes(r *result, n *nodeTrace) {
	var stored int64
	for i := range n.rows {
		switch current := &n.rows[i]; current.Kind {
		case trace.Start:
			stored = 0 // a new process starts from an older state
		case trace.Applied, trace.Restored:
			r.Checked++
			if current.T < stored {
				r.violation(current.example("T of %s went from %d to %d", n.name, stored, current.T))
			}
			stored = current.T
		}
	}
}

func verifyDecisionTimes(e *evidence, r *result) {
	var previous *row
	for _, d := range e.agreed() {
		if previous != nil && d.row.At < previous.At {
			x := example("a round was decided at %d after one at %d", d.row.At, previous.At)
			r.violation(x.onNode(d.row.Node).withRows(previous, d.row))
		}
		previous = d.row
	}
}

// verifyTermOffsets verifies that one offset fits all rounds of a term. Each round bounds the offset
// from both sides (see termClocks), so the bounds cross if cluster time jumps or drifts.
func verifyTermOffsets(e *evidence, r *result) {
	for number, term := range e.clocks.terms {
		r.Checked++
		if term.offset.empty() {
			x := example(
				"in term %d cluster time did not move by elapsed time: less the boot clock it was at least %d and at most %d",
				number, term.offset.lo, term.offset.hi)
			r.violation(x.onNode(term.leader).withRows(e.rowsBoundingOffset(number)...))
		}
	}
}

// rowsBoundingOffset returns the rows of the rounds that bound a term's offset most tightly.
func (e *evidence) rowsBoundingOffset(term uint64) []*row {
	var lower, upper *round
	for _, rd := range e.rounds {
		if rd.row.Term != term {
			continue
		}
		if lower == nil || rd.minOffset() > lower.minOffset() {
			lower = rd
		}
		if rd.previousOutcome == nil {
			continue // it gives no upper bound
		}
		if upper == nil || rd.maxOffset() < upper.maxOffset() {
			upper = rd
		}
	}
	if upper == nil {
		return []*row{lower.row}
	}
	return []*row{lower.row, upper.previousOutcome, upper.row}
}
