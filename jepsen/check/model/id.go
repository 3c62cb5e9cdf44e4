package model

import (
	"fmt"
	"slices"
	"strings"

	"limitd/trace"
)

// The rules of IDs. A charge with an ID is stored for limits.id_ttl, and a denial is not. Meanwhile:
//
//   - The same call under that ID gets the same answer, and charges nothing.
//   - A different call under it is refused.
//   - A refund that names it returns at most what was charged, once for each limit.
//   - A retry charges a fully refunded limit again. Once all limits are, any call may use the ID.

// legacyVersion is the entry version in the calls of old nodes, which do not trace it. They lack the
// last rule above, and refund without asking how much of the charge the record still holds.
const legacyVersion = 0

// ID is an idempotency key.
type ID struct {
	NS    uint8 // of the call
	Token string
}

// Charge is what is stored under an ID.
type Charge struct {
	At, Over int64  // when it was decided, and when the ID expires
	call     string // see Text
	parts    []chargedPart
}

// chargedPart is what one limit was charged.
type chargedPart struct {
	record   Record
	cost     int64     // less the units that its refund asked for
	owner    *lotOwner // of its lot; nil if the charge is not tracked
	at       int64     // when it was charged
	expiry   int64     // that of the record right after the charge
	refunded bool
	answer   Answer
}

// Reopened reports whether some limit of the charge was fully refunded.
func (ch *Charge) Reopened() bool {
	return slices.ContainsFunc(ch.parts, func(p chargedPart) bool { return p.refunded && p.cost == 0 })
}

// fullyRefunded reports whether every limit of the charge was refunded in full.
func (ch *Charge) fullyRefunded() bool {
	return !slices.ContainsFunc(ch.parts, func(p chargedPart) bool { return p.cost > 0 })
}

// partOn returns the index of the last part on a record, or -1 if there is none or ch is nil.
func (ch *Charge) partOn(r Record) int {
	if ch == nil {
		return -1
	}
	for i, p := range slices.Backward(ch.parts) {
		if p.record == r {
			return i
		}
	}
	return -1
}

// Text returns what makes two calls under one ID the same: the command, keys, limits and costs.
func Text(c *trace.Call) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %q %s %d", c.Op, c.Key, c.Limit, c.Cost)
	for _, p := range c.Parts {
		fmt.Fprintf(&b, " %q %s %d", p.Key, p.Limit, p.Cost)
	}
	return b.String()
}

func (d *decider) id() ID { return ID{NS: d.Call.NS, Token: d.Call.ID} }

// storedCharge returns the unexpired charge of the call's ID, or nil.
func (d *decider) storedCharge() *Charge {
	if d.Call.ID == "" {
		return nil
	}
	ch := d.view.Charge(d.id())
	if ch == nil || ch.Over <= d.now {
		return nil
	}
	return ch
}

// storeCharge stores a new charge under the call's ID, if it has one.
func (d *decider) storeCharge(parts []chargedPart) {
	if d.Call.ID == "" {
		return
	}
	ch := &Charge{At: d.now, Over: d.now + d.idTTL, call: Text(&d.Call), parts: parts}
	d.Change.Charges = map[ID]*Charge{d.id(): ch}
}

// boundBy reports whether the stored charge determines the answer, so that the limits are not asked.
func (d *decider) boundBy(stored *Charge) bool {
	switch {
	case stored == nil:
		return false
	case d.Call.Version == legacyVersion:
		return true // whatever has been refunded
	case stored.fullyRefunded():
		return false // the ID is free again
	case stored.call != Text(&d.Call):
		return true // the ID belongs to another call
	}
	return !stored.Reopened()
}

// repeatOrRefuse gives the stored answer to the same call, and refuses any other.
func (d *decider) repeatOrRefuse(stored *Charge) {
	c := &d.Call
	if stored.call != Text(c) {
		c.Status = "err"
		return
	}
	c.Repeated = true
	d.At = stored.At
	if c.Op == "take" {
		setAnswer(c, stored.parts[0].answer)
	} else {
		setPartAnswers(c, stored.parts)
	}
}

// refundByID decides a refund of what the stored charge, which may be nil, took from a record.
func (d *decider) refundByID(l Limit, r Record, stored *Charge) {
	c := &d.Call
	i := stored.partOn(r)
	if i < 0 {
		c.Status = "err"
		return
	}
	p := stored.parts[i]
	units := min(p.cost, -c.Cost)
	legacy := c.Version == legacyVersion
	before := d.view.State(r)
	after := before
	switch {
	case p.refunded:
		c.Repeated = true
	case units <= 0: // the part had no cost
	case legacy && p.expiry <= d.now: // newer nodes return nothing either, but record the refund
	default:
		after = l.refundCharge(before, d.now, units, p, c.Version)
		d.Change.setState(r, after)
		d.markRefunded(stored, i, units)
		d.Given = units
		if l.isBucket() && !legacy { // some of the charge may have been refilled
			d.Given = Ceil(before.Debt(d.now)-after.Debt(d.now), l.Interval)
		}
	}
	setAnswer(c, l.refundAnswer(after, d.now))
}

// markRefunded stores a copy of the charge in which units of part i are refunded.
func (d *decider) markRefunded(stored *Charge, i int, units int64) {
	updated := *stored
	updated.parts = slices.Clone(stored.parts)
	updated.parts[i].refunded = true
	if d.Call.Version != legacyVersion {
		updated.parts[i].cost -= units
	}
	d.Change.Charges = map[ID]*Charge{d.id(): &updated}
}
