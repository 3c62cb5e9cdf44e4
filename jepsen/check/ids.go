package check

import (
	"slices"

	"limitd/jepsen/check/model"
	"limitd/trace"
)

// checkIDs verifies that a call with an ID takes effect once, however often a client sends it:
//
//   - Two charges under one ID are at least id_ttl apart, unless a flush or a full refund came
//     between them.
//   - Each limit of a charge is refunded by its ID at most once.
//   - If a client was admitted under an ID, that ID has a charge with the same limits and costs.
//
// A correct system passes because the entry of a charge also stores the ID, for id_ttl, and the
// entry of a refund marks the limit there as refunded.
//
// It counts what took effect, needs no model, and trusts the traces for order and times. Whether a
// repeat gets the right answer is left to checkWitness. It skips lost asynchronous operations.
func checkIDs(e *evidence, r *result) {
	c := idChecker{e: e, r: r, uses: map[model.ID]*idUse{}, lastFlush: map[uint8]*decision{}}
	var charges, repeats int64
	for _, d := range e.agreed() {
		if d.isFlush() {
			c.flush(d)
		}
		if d.call.ID == "" {
			continue
		}
		r.Checked++
		switch {
		case d.call.Repeated:
			repeats++
		case !d.tookEffect(): // a read-only round has nothing to count
		case d.charges():
			charges++
			c.charge(d)
		case d.call.Cost < 0 && d.entryWritesID():
			c.refund(d)
		}
	}
	c.verifyAdmissions()
	r.setFigure("charged", charges)
	r.setFigure("repeated", repeats)
}

type idChecker struct {
	e         *evidence
	r         *result
	uses      map[model.ID]*idUse
	lastFlush map[uint8]*decision // by namespace
}

// idUse is the latest charge under an ID, with the refunds of its limits.
type idUse struct {
	charge  *decision
	refunds map[model.Record]*decision
}

func (c *idChecker) flush(d *decision) {
	for ns := range uint8(clientNamespaces) {
		if d.flushes(ns) {
			c.lastFlush[ns] = d
		}
	}
}

// charge verifies that d may charge its ID, and records that it did.
func (c *idChecker) charge(d *decision) {
	earlier := c.uses[d.id()]
	use := &idUse{charge: d, refunds: map[model.Record]*decision{}}
	c.uses[d.id()] = use
	if earlier == nil {
		return
	}
	if !c.mayChargeAgain(earlier, d) {
		first := earlier.charge
		x := d.example("the ID %q was charged at %d, and again at %d, %d ns later; it is remembered for %d ns",
			d.call.ID, first.row.At, d.row.At, d.row.At-first.row.At, c.e.idTTL())
		c.r.violation(x.withDecision(first))
	}
	for i, p := range d.parts {
		if d.alreadyPaid(i) { // the part keeps its earlier charge, and so any partial refund of it
			use.refunds[p.record] = earlier.refunds[p.record]
		}
	}
}

// mayChargeAgain reports whether d may charge an ID that was charged before.
func (c *idChecker) mayChargeAgain(earlier *idUse, d *decision) bool {
	if flush := c.lastFlush[d.call.NS]; flush != nil && flush.order > earlier.charge.order {
		return true // the flush has removed the ID
	}
	if d.row.At >= earlier.charge.row.At+c.e.idTTL() {
		return true // the ID has expired
	}
	// Otherwise, each limit that is charged a second time must have been refunded in full.
	for i, p := range earlier.charge.parts {
		if p.cost <= 0 || d.alreadyPaid(i) {
			continue
		}
		refund := earlier.refunds[p.record]
		if refund == nil || -refund.call.Cost < p.cost {
			return false
		}
	}
	return true
}

// refund verifies that d is the first refund of its limit since the charge, and records it.
func (c *idChecker) refund(d *decision) {
	use := c.uses[d.id()]
	if use == nil {
		return // checkWitness reports the refund of an unknown ID
	}
	for _, p := range d.parts {
		if first := use.refunds[p.record]; first != nil {
			x := d.example("what was charged under the ID %q was given back twice", d.call.ID)
			c.r.violation(x.withDecision(first))
		}
		use.refunds[p.record] = d
	}
}

// entryWritesID reports whether the decision's entry replaces the record of its ID. A refund whose
// entry does not has returned nothing.
func (d *decision) entryWritesID() bool {
	record := recordOfID(d.id())
	return slices.ContainsFunc(d.round.entry.Effects, func(effect trace.Effect) bool {
		return effect.Op == "replace" && effect.NS == record.NS && effect.Key == record.Key
	})
}

// verifyAdmissions verifies that each admission under an ID has a charge.
func (c *idChecker) verifyAdmissions() {
	for _, o := range c.e.ops {
		admittedWithID := o.token != "" && o.admitted()
		if !admittedWithID || !o.mustBeDurable() {
			continue
		}
		c.r.Checked++
		if c.e.effectOf(o) == nil {
			x := o.example("%s; but nothing was charged under that ID", o)
			c.r.violation(x.withRows(c.e.rowsOf(o)...))
		}
	}
}
