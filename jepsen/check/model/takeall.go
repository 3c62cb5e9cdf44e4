package model

import (
	"slices"

	"limitd/trace"
)

// takeAll decides all parts of a call on the same state, and charges all of them or none.
//
// A retry under an ID is decided again if some of its limits were refunded in full. Its other parts
// are still paid: they keep their first answers, and are not charged again.
func (d *decider) takeAll() error {
	c := &d.Call
	c.Parts = slices.Clone(c.Parts) // so as not to overwrite the node's answers
	attempts := make([]attempt, len(c.Parts))
	for i, p := range c.Parts {
		l, err := ParseLimit(p.Limit)
		if err != nil {
			return err
		}
		attempts[i] = d.try(l, Record{c.NS, p.Key, l.Identity}, p.Cost)
	}
	stored := d.storedCharge()
	if d.boundBy(stored) {
		d.repeatOrRefuse(stored)
		return nil
	}
	isRetry := stored != nil && stored.call == Text(c)
	paid := func(i int) bool { return isRetry && stored.parts[i].cost > 0 }
	allowed := true
	for i, t := range attempts {
		if !t.answer.Allowed && !paid(i) {
			allowed = false
		}
	}
	parts := make([]chargedPart, len(attempts))
	for i, t := range attempts {
		switch {
		case paid(i):
			c.Paid |= 1 << i
			parts[i] = d.carryOver(stored.parts[i], allowed)
		case c.Peek || !allowed:
			parts[i] = chargedPart{answer: PeekPart(t.limit, t.before, d.now, t.cost, allowed)}
		case t.cost > 0:
			parts[i] = d.commit(t)
		default:
			parts[i] = chargedPart{record: t.record, answer: t.answer}
		}
	}
	setPartAnswers(c, parts)
	if len(d.Change.States) > 0 { // something was charged
		d.storeCharge(parts)
	}
	return nil
}

// carryOver returns a part that is still paid, as the retry has it.
func (d *decider) carryOver(p chargedPart, callAllowed bool) chargedPart {
	if !callAllowed {
		p.answer.Delay = 0 // as in PeekPart
	}
	if d.Call.Version < trackingVersion {
		p.at = d.now // these versions store one time for all parts
	}
	return p
}

// PeekPart returns the answer of a part that is not charged. allowed is that of the whole call. A
// denied call joins no queue, so its parts have no delay.
func PeekPart(l Limit, s State, now, cost int64, allowed bool) Answer {
	a := l.Peek(s, now, cost)
	if !allowed {
		a.Delay = 0
	}
	return a
}

// setPartAnswers sets the answers of a takeall's parts, and from them its own.
func setPartAnswers(c *trace.Call, parts []chargedPart) {
	for i := range c.Parts {
		p := &c.Parts[i]
		a := parts[i].answer
		p.Allowed = a.Allowed
		p.Remaining = a.Remaining
		p.Retry = a.Retry
		p.Reset = a.Reset
		p.Delay = a.Delay
	}
	Conclude(c)
}

// Conclude sets the answer of a takeall from those of its parts. It is allowed if all of them are,
// and N is then -1. Otherwise Retry is the longest wait, and N the first part that has it.
func Conclude(c *trace.Call) {
	c.Allowed = true
	c.Retry = 0
	c.N = -1
	for i, p := range c.Parts {
		if p.Allowed {
			continue
		}
		if c.Allowed || longerWait(p.Retry, c.Retry) {
			c.Allowed = false
			c.Retry = p.Retry
			c.N = int64(i)
		}
	}
}

// longerWait reports whether wait a is longer than b. Never is the longest.
func longerWait(a, b int64) bool {
	if b == Never {
		return false
	}
	return a == Never || a > b
}
