package engine

import (
	"encoding/binary"

	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/mutant"
)

// settle commits, cancels or renews a hold.
func (r *Round) settle(c *Call) {
	q, h := &c.Body.Hold, r.findHold(c)
	c.N, c.At, q.Overrun, q.Late = 0, r.tx.Now, false, false
	if h == nil && q.Action == Commit {
		c.Status = HoldUnknown
	}
	if h == nil && q.Action == Abandon { // a reserve in any database looks among the holds of policies
		r.addHold(c, &holdRecord{Hold: record.Hold{Legacy: true, Settled: true, Until: r.tx.Now}, ns: record.PolicySpace})
	}
	if h == nil || h.Settled {
		return
	}
	if (q.Action == Commit || q.Action == Renew) && !h.permits(c.Body.user()) {
		c.Status = Forbidden
		return
	}
	if q.Action == Commit && h.ns == record.PolicySpace && r.document().Err == errCompiling {
		c.fail(TryAgain, errCompiling.Error()) // its rules say what is recorded
		return
	}
	r.atomically(c, func() {
		if q.Action == Renew {
			r.renew(c, h)
			return
		}
		live := h.Until > r.tx.Now
		r.eachHeld(h, func(k txn.Key, l *record.HeldLimit) { c.failOn(r.counters.Release(k, l, h.Until)) })
		if q.Action == Commit {
			q.Late = !live
			r.commit(c, h)
		}
		h.Settled, h.Until = !mutant.On("hold-settled-twice"), r.tx.Now
		r.putHold(c, h)
		c.N = int64(oneIf(live || q.Action == Commit))
	})
}

func countSettle(c *Call, s *Counters) {
	s.Overruns.Add(uint64(oneIf(c.Body.Hold.Overrun)))
	s.LateCommits.Add(uint64(oneIf(c.Body.Hold.Late)))
}

// eachHeld calls fn for each limit on which a live hold has set units aside.
func (r *Round) eachHeld(h *holdRecord, fn func(txn.Key, *record.HeldLimit)) {
	if h.Until <= r.tx.Now {
		return
	}
	for _, cl := range h.Claims {
		for i := range cl.Limits {
			if l := &cl.Limits[i]; l.Units != 0 {
				fn(r.tx.Key(h.ns, cl.Key), l)
			}
		}
	}
}

// renew does nothing if the hold has lost units, as it does when it expires or its key is reset.
func (r *Round) renew(c *Call, h *holdRecord) {
	intact := h.Until > r.tx.Now
	r.eachHeld(h, func(k txn.Key, l *record.HeldLimit) { intact = intact && r.counters.StillHeld(k, l) })
	if !intact {
		return
	}
	until := r.tx.Now + c.Body.Hold.TTL
	r.eachHeld(h, func(k txn.Key, l *record.HeldLimit) { c.failOn(r.counters.Renew(k, l, h.Until, until)) })
	h.Until, c.N = until, 1
	r.putHold(c, h)
	for i := 0; i < len(h.Claims) && h.ns == record.PolicySpace; i++ {
		if rule := r.ruleOf(h, &h.Claims[i]); rule != nil {
			r.extendProfile(c, rule, h.Claims[i].Key, until+int64(r.e.cfg.IDTTL))
		}
	}
}

var settleArgs = codec{
	func(dst []byte, c *Call) []byte {
		q := &c.Body.Hold
		dst = append(dst, byte(q.Action), byte(q.Outcome), byte(len(q.Costs)))
		for _, cost := range q.Costs {
			dst = binary.AppendVarint(appendString(dst, cost.For), cost.Units)
		}
		return dst
	},
	func(r *frameReader, c *Call) {
		q := &c.body().Hold
		c.Body.User = r.user
		q.Action, q.Outcome = Action(r.byte()), Outcome(r.byte())
		for range r.count(MaxParts) {
			q.Costs = append(q.Costs, ActualCost{string(r.key()), r.varint()})
		}
	},
}

var settleAnswer = codec{
	func(dst []byte, c *Call) []byte {
		return append(appendVarints(dst, c.N, c.At), oneIf(c.Body.Hold.Overrun), oneIf(c.Body.Hold.Late))
	},
	func(r *frameReader, c *Call) {
		c.N, c.At, c.Body.Hold.Overrun, c.Body.Hold.Late = r.varint(), r.varint(), r.byte() == 1, r.byte() == 1
	},
}
