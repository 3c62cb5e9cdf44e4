package check

import (
	"slices"

	"limitd/jepsen/check/model"
)

// checkAllOrNone verifies that a call charges all of its limits in one entry, or none. It compares
// each entry of the lineage with the calls of its round:
//
//   - Every record that the entry changes was charged, refunded, reset or flushed by one of the
//     calls. So no part of a denied call is charged.
//   - Every record that an admitted call charges is changed by the entry. So no part is left out.
//
// A correct system passes because an entry holds the net effects of its round. For the same reason,
// the second rule skips a record that a later call of the round frees: the two may cancel out.
//
// It needs no model, and trusts that a round and its entry have the same digest. The amounts, the
// records of IDs, and entries without a round are left to checkWitness.
func checkAllOrNone(e *evidence, r *result) {
	byRound := map[*round][]*decision{}
	for _, d := range e.agreed() {
		if d.tookEffect() {
			byRound[d.round] = append(byRound[d.round], d)
		}
	}
	for _, ent := range e.lineage {
		if ent.round != nil {
			verifyAllOrNone(r, ent, byRound[ent.round])
		}
	}
}

func verifyAllOrNone(r *result, ent *entry, calls []*decision) {
	changed := map[model.Record]bool{}
	for _, effect := range ent.Effects {
		record, ok := writtenRecord(effect)
		if !ok || record.Kind == model.IDs {
			continue
		}
		r.Checked++
		changed[record] = true
		if !anyCharges(calls, record) && !anyFrees(calls, record) {
			x := ent.example("entry %d changes a record of algorithm %d, and no call of its round that was allowed names it",
				ent.Index, record.Kind.Algorithm)
			r.violation(x.onKey(keyOf(record).String()).withRows(ent.round.row))
		}
	}
	for i, d := range calls {
		for _, p := range d.chargedParts() {
			if !changed[p.record] && !anyFrees(calls[i+1:], p.record) {
				r.violation(d.example("call %d of the round was allowed, and entry %d does not charge %q under algorithm %d",
					d.pos, ent.Index, p.record.Key, p.record.Kind.Algorithm))
			}
		}
	}
}

// anyCharges reports whether one of the calls is an admission with a cost to pay on the record.
func anyCharges(calls []*decision, record model.Record) bool {
	for _, d := range calls {
		if !d.charges() {
			continue
		}
		for i, p := range d.parts {
			if p.record == record && p.cost != 0 && !d.alreadyPaid(i) {
				return true
			}
		}
	}
	return false
}

// anyFrees reports whether one of the calls refunds, resets or flushes the record.
func anyFrees(calls []*decision, record model.Record) bool {
	return slices.ContainsFunc(calls, func(d *decision) bool {
		switch {
		case d.isRefund():
			return len(d.parts) == 1 && d.parts[0].record == record
		case d.isReset():
			return slices.Contains(d.keys(), keyOf(record))
		}
		return d.flushes(record.NS)
	})
}
