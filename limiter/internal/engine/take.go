package engine

import (
	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
	"limitd/mutant"
)

// take decides a call on one record.
func (r *Round) take(c *Call) {
	c.At, c.N = r.tx.Now, 0
	switch {
	case len(c.ID) > 0 && c.Cost < 0:
		r.refundID(c)
	case c.Peek:
		c.Verdict = r.counters.Peek(c.key(), &c.Limit, c.Cost)
	case len(c.ID) > 0:
		parts := [1]Part{{Key: c.Key, Limit: c.Limit, Cost: c.Cost, hash: c.hash}}
		r.takeParts(c, parts[:])
		c.Verdict = parts[0].Verdict
	case c.Cost < 0:
		r.refund(c)
	default:
		r.charge(c, c.key(), &c.Limit, c.Cost, 0, c.Force, &c.Verdict)
	}
}

func (r *Round) takeLocally(c *Call) bool {
	peek := c.Cost == 0 || c.Peek
	if c.Cost < 0 || peek && !r.leading {
		return false
	}
	c.hash = r.tx.Table.Hash(c.NS, c.Key)
	var v algo.Verdict
	if peek || c.Limit.Algorithm == algo.Log || c.Limit.Algorithm != algo.Throttle && r.counters.MayHold(c.NS) {
		v = r.counters.Peek(c.key(), &c.Limit, c.Cost)
	} else { // the same, written out: this is what a flood of denials does
		var room [stateRoom]byte
		var e algo.Effect
		stored, expiry, found := r.tx.Table.Get(c.hash, c.NS, c.Key, c.Limit.Ident(), room[:0])
		if !found || expiry <= r.tx.Now {
			stored = nil
		}
		c.Limit.DecideInto(&v, &e, stored, r.tx.Now, r.tx.Offset, c.Cost, r.tx.Scratch)
	}
	if !r.stands(&v, peek) {
		return false
	}
	c.Verdict, c.At = v, r.tx.Now
	return true
}

// refund returns units without naming a charge.
func (r *Round) refund(c *Call) {
	held := func() (n int64) {
		if c.CountRefund {
			n = r.counters.Refundable(c.key(), &c.Limit)
		}
		return n
	}
	before := held()
	r.charge(c, c.key(), &c.Limit, c.Cost, 0, c.Force, &c.Verdict)
	c.N = before - held()
	r.agreed(c)
}

// charge decides a cost on a plain key and sets v. If the result cannot be stored, it fails c.
func (r *Round) charge(c *Call, k txn.Key, l *algo.Limit, cost int64, tag uint64, force bool, v *algo.Verdict) algo.Receipt {
	receipt, _, err := r.counters.Charge(k, l, counter.Charge{Cost: cost, Force: force, Tag: tag, Class: state.Ordinary}, v)
	c.failOn(err)
	return receipt
}

// takeAll decides all parts on the same state and time. Only if all pass, and all
// effects can be kept, it changes anything.
func (r *Round) takeAll(c *Call) {
	c.At = r.tx.Now
	if c.Peek {
		r.peekParts(c.NS, c.Parts, nil)
	} else if c.Reserves() {
		r.reserveParts(c)
	} else {
		r.takeParts(c, c.Parts)
	}
	c.conclude()
}

// takeParts charges all parts or none. Parts that an earlier call with the same ID has
// paid for keep their answer and are not charged again.
func (r *Round) takeParts(c *Call, parts []Part) {
	var ch *charge
	if len(c.ID) > 0 {
		if ch = r.chargeFor(c, parts); c.Status != OK || c.Repeated {
			return
		}
	}
	if !r.peekParts(c.NS, parts, ch) && !c.Force {
		for i := 0; mutant.On("takeall-partial") && parts[i].Verdict.Allowed; i++ {
			r.charge(c, parts[i].key(c.NS), &parts[i].Limit, parts[i].Cost, 0, false, &algo.Verdict{})
		}
		return
	}
	r.atomically(c, func() {
		writes := r.tx.Writes()
		for i := 0; i < len(parts) && c.Status == OK; i++ {
			switch p := &parts[i]; {
			case ch == nil:
				r.charge(c, p.key(c.NS), &p.Limit, p.Cost, 0, c.Force, &p.Verdict)
			case !ch.paid(i):
				receipt := r.charge(c, p.key(c.NS), &p.Limit, p.Cost, r.tx.NewTag(), c.Force, &p.Verdict)
				ch.Parts[i] = record.Charged{Place: ch.Parts[i].Place, Cost: p.Cost, Receipt: receipt, Verdict: p.Verdict}
			}
		}
		if ch != nil && r.tx.Writes() != writes && c.Status == OK {
			r.remember(c, ch)
		}
	})
}

// peekParts sets the verdicts that the parts have without a charge, and reports whether
// all would be admitted. ch, which may be nil, tells which are paid for already.
func (r *Round) peekParts(ns uint8, parts []Part, ch *charge) bool {
	allowed := true
	for i := range parts {
		if p := &parts[i]; ch != nil && ch.paid(i) {
			p.Verdict = ch.Parts[i].Verdict
		} else {
			p.Verdict = r.counters.Peek(p.key(ns), &p.Limit, p.Cost)
			allowed = allowed && p.Verdict.Allowed
		}
	}
	for i := 0; i < len(parts) && !allowed; i++ {
		parts[i].Verdict.Delay = 0
	}
	return allowed
}

// conclude makes the verdict of a TakeAll of those of its parts.
func (c *Call) conclude() {
	c.Verdict, c.N = algo.Verdict{Allowed: true}, -1
	for i := range c.Parts {
		v := &c.Parts[i].Verdict
		if v.Allowed {
			continue
		}
		longer := v.RetryAfter > c.Verdict.RetryAfter || v.RetryAfter == algo.Never
		if c.N < 0 || longer && c.Verdict.RetryAfter != algo.Never {
			c.N, c.Verdict.RetryAfter = int64(i), v.RetryAfter
		}
		c.Verdict.Allowed = false
	}
}

func partKeys(c *Call, i int) ([]byte, bool) {
	if i >= len(c.Parts) {
		return nil, false
	}
	return c.Parts[i].Key, true
}

func (r *Round) takeAllLocally(c *Call) bool {
	c.place(r.tx.Table)
	r.peekParts(c.NS, c.Parts, nil)
	c.conclude()
	c.At = r.tx.Now
	return r.stands(&c.Verdict, c.Peek)
}

func partsLevel(c *Call) (v uint8) {
	for i := range c.Parts {
		v = max(v, limitLevel(&c.Parts[i].Limit))
	}
	return v
}

func appendParts(dst []byte, c *Call) []byte {
	for i := range c.Parts {
		dst = appendLimited(dst, c.Parts[i].Key, &c.Parts[i].Limit, c.Parts[i].Cost)
	}
	return dst
}
