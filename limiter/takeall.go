package limiter

import (
	"limitd/algo"
	"limitd/fsm"
	"limitd/mutant"
)

// takeAll decides all parts on the same state and time. Only if all pass, and all
// effects can be kept, it changes anything.
func (r *round) takeAll(c *Call) {
	c.At = r.now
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
func (r *round) takeParts(c *Call, parts []Part) {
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
		for i := 0; i < len(parts) && c.Status == OK; i++ {
			switch p := &parts[i]; {
			case ch == nil:
				r.charge(c, p.key(c.NS), &p.Limit, p.Cost, 0, c.Force, &p.Verdict)
			case !ch.paid(i):
				receipt, _ := r.charge(c, p.key(c.NS), &p.Limit, p.Cost, r.newTag(), c.Force, &p.Verdict)
				ch.parts[i] = charged{place: ch.parts[i].place, cost: p.Cost, receipt: receipt, verdict: p.Verdict}
			}
		}
		if ch != nil && c.changes && c.Status == OK {
			c.Status = r.remember(c, ch)
		}
	})
}

// peekParts sets the verdicts that the parts have without a charge, and reports whether
// all would be admitted. ch, which may be nil, tells which are paid for already.
func (r *round) peekParts(ns uint8, parts []Part, ch *charge) bool {
	allowed := true
	for i := range parts {
		if p := &parts[i]; ch != nil && ch.paid(i) {
			p.Verdict = ch.parts[i].verdict
		} else {
			p.Verdict = r.peek(p.key(ns), &p.Limit, p.Cost)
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

func (r *round) takeAllLocally(c *Call) bool {
	c.place(r.tab)
	r.peekParts(c.NS, c.Parts, nil)
	c.conclude()
	c.At = r.now
	return r.stands(&c.Verdict, c.Peek)
}

func partsLevel(c *Call) (v uint8) {
	for i := range c.Parts {
		v = max(v, fsm.VersionTxn*oneIf(c.Parts[i].Limit.Extended()))
	}
	return v
}

func appendParts(dst []byte, c *Call) []byte {
	for i := range c.Parts {
		dst = appendLimited(dst, c.Parts[i].Key, &c.Parts[i].Limit, c.Parts[i].Cost)
	}
	return dst
}
