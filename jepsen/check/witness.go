package check

import (
	"slices"

	"limitd/jepsen/check/model"
	"limitd/jepsen/history"
)

// checkWitness verifies that the agreed decisions are linearizable. It does not search for a valid
// order, but takes the agreed order as the witness and verifies that:
//
//   - Each term has one leader, and (term, round) increases along the order.
//   - Replayed in this order, all decisions and effects match the model (witness_replay.go).
//   - If one operation ended before another began, it comes first.
//   - Each reply is that of a decision with the operation's tag. If a copy took effect, it is that
//     copy's.
//
// A correct system passes because one leader at a time decides calls in sequence, and an entry
// takes effect only on the state that it was decided on.
//
// It trusts the traces for order and times, which checkMonotone and checkOverAdmissionWall verify.
// It skips lost operations. Of a local answer it verifies the reply, and leaves the decision to
// checkLocalDenials.
func checkWitness(e *evidence, r *result) {
	verifyOneLeaderPerTerm(e, r)
	verifyRoundOrder(e, r)
	replayAgreed(e, r) // also sets the decisions' replyTime and listed, which verifyReplies needs
	verifyRealTimeOrder(e, r, "later in the order", func(d *decision) int64 { return int64(d.order) })
	verifyReplies(e, r)
}

func verifyOneLeaderPerTerm(e *evidence, r *result) {
	firstOfTerm := map[uint64]*row{}
	for _, rd := range e.rounds {
		first := firstOfTerm[rd.row.Term]
		switch {
		case first == nil:
			firstOfTerm[rd.row.Term] = rd.row
		case first.Node != rd.row.Node:
			x := example("%s and %s both lead term %d", first.Node, rd.row.Node, rd.row.Term)
			r.violation(x.onNode(rd.row.Node).withRows(first, rd.row))
		}
	}
}

func verifyRoundOrder(e *evidence, r *result) {
	var previous *round
	for _, d := range e.agreed() {
		rd := d.round
		if rd == previous {
			continue
		}
		if previous != nil && compareRounds(previous, rd) >= 0 {
			x := example("round %d of term %d comes after round %d of term %d",
				rd.row.Round, rd.row.Term, previous.row.Round, previous.row.Term)
			r.violation(x.onNode(rd.row.Node).withRows(previous.row, rd.row))
		}
		previous = rd
	}
}

// verifyReplies verifies that clients were told what was decided.
func verifyReplies(e *evidence, r *result) {
	for _, o := range e.ops {
		if o.outcome != history.OK || o.verb == verbOther {
			continue // there is no reply that the model knows
		}
		if o.lost || !o.tagged() {
			continue // there is no decision to compare it with
		}
		r.Checked++
		if o.malformed != "" {
			r.violation(o.example("%s: %s", o, o.malformed))
			continue
		}
		if slices.ContainsFunc(e.permittedAnswers(o), func(d *decision) bool { return e.replyMatches(o, d) }) {
			continue
		}
		if o.isWrite() && e.effectOf(o) == nil {
			continue // checkDurability reports a write that is missing altogether
		}
		r.violation(o.example("%s, which is no decision about it", o).withRows(e.rowsOf(o)...))
	}
}

// replyMatches reports whether an operation's reply is that of a decision. The records of RL.LIST
// are not traced, so that reply is compared with the model instead.
func (e *evidence) replyMatches(o *op, d *decision) bool {
	switch {
	case o.verb != verbList:
		return slices.Equal(d.expectedReply(o.verb), o.reply)
	case d.call.Op != "list":
		return false
	case d.round != nil:
		return o.listsExactly(d.listed)
	}
	// A local list reads the records one by one, so each may come from any version that was visible.
	k := d.firstKey()
	visibleStates := func(kind model.Identity) (states []model.State) {
		for _, v := range e.visibleVersions(d.local, k.record(kind)) {
			states = append(states, v.state)
		}
		return states
	}
	return model.ListedOf(o.listed, e.versions().kinds[k], d.row.At, millisecond, visibleStates)
}
