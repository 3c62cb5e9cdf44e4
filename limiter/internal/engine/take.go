package engine

import (
	"slices"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/mutant"
)

// take decides a call on one record.
func (r *Round) take(c *Call) {
	c.At, c.N = r.now, 0
	switch {
	case len(c.ID) > 0 && c.Cost < 0:
		r.refundID(c)
	case c.Peek:
		c.Verdict = r.peek(c.key(), &c.Limit, c.Cost)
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
	c.hash = r.tab.Hash(c.NS, c.Key)
	var v algo.Verdict
	if peek || c.Limit.Algorithm == algo.Log || c.Limit.Algorithm != algo.Throttle && r.mayHold(c.NS) {
		v = r.peek(c.key(), &c.Limit, c.Cost)
	} else { // the same, written out: this is what a flood of denials does
		var room [stateRoom]byte
		var e algo.Effect
		state, expiry, found := r.tab.Get(c.hash, c.NS, c.Key, c.Limit.Ident(), room[:0])
		if !found || expiry <= r.now {
			state = nil
		}
		c.Limit.DecideInto(&v, &e, state, r.now, r.offset, c.Cost, r.next)
	}
	if !r.stands(&v, peek) {
		return false
	}
	c.Verdict, c.At = v, r.now
	return true
}

// refund returns units without naming a charge.
func (r *Round) refund(c *Call) {
	held := func() (n int64) {
		if c.CountRefund {
			r.view(c.key(), &c.Limit, func(s algo.State) { n = c.Limit.Refundable(s, r.now, r.offset) })
		}
		return n
	}
	before := held()
	r.charge(c, c.key(), &c.Limit, c.Cost, 0, c.Force, &c.Verdict)
	c.N = before - held()
	r.agreed(c)
}

// identOf returns the subkey of a limit's record. A calendar record that an older release
// stored under an irregular zone name stays in use until its window ends.
func (r *Round) identOf(k txn.Key, l *algo.Limit) []byte {
	if !l.Dated() {
		return l.Ident()
	}
	var old []byte
	if _, _, ok := r.tx.Get(k, l.Ident()); !ok {
		r.tx.Range(k, func(ident []byte, _ txn.Value) {
			if l.Respells(ident) && slices.Compare(ident, old) > 0 {
				old = slices.Clone(ident)
			}
		})
	}
	if old == nil {
		return l.Ident()
	}
	return old
}

// view calls fn with the state of a limit's record, in place.
func (r *Round) view(k txn.Key, l *algo.Limit, fn func(algo.State)) {
	if k.NS == record.PolicySpace && l.Cyclic() {
		r.viewCycle(k, l, false, fn)
		return
	}
	r.tx.View(k, r.identOf(k, l), func(v txn.Value) { fn(algo.State{Head: v.Head, Tail: v.Tail}) })
}

// peek reports whether cost would be admitted, and what is left without it.
func (r *Round) peek(k txn.Key, l *algo.Limit, cost int64) (v algo.Verdict) {
	held := r.held(k, l.HeldIdent())
	r.view(k, l, func(s algo.State) {
		q := algo.Request{Now: r.now, Offset: r.offset, Cost: cost, Legacy: true}
		if l.Apply(&v, &algo.Effect{}, s, &q, r.next); v.Allowed && cost > 0 {
			var left algo.Verdict
			q.Cost = 0
			l.Apply(&left, &algo.Effect{}, s, &q, r.next)
			v.Remaining, v.ResetAfter = left.Remaining, left.ResetAfter
		}
		if held.Units > 0 {
			r.withHolds(&v, l, s, cost, held)
		}
	})
	return v
}

// charge decides cost on one record and its holds, stores the result and sets v. If the
// result cannot be stored, it fails c. A non-zero tag tracks the charge for a refund. left
// is what remains when holds are not counted.
func (r *Round) charge(c *Call, k txn.Key, l *algo.Limit, cost int64, tag uint64, force bool, v *algo.Verdict) (_ algo.Receipt, left int64) {
	held := r.held(k, l.HeldIdent()).Units
	if held > 0 && cost > 0 && !force {
		if *v = r.peek(k, l, cost); !v.Allowed {
			return algo.Receipt{}, v.Remaining
		}
	}
	receipt := r.apply(c, k, l, cost, tag, force, v)
	left, v.Remaining = v.Remaining, max(0, v.Remaining-held)
	return receipt, left
}

// apply is charge without regard to holds.
func (r *Round) apply(c *Call, k txn.Key, l *algo.Limit, cost int64, tag uint64, force bool, v *algo.Verdict) algo.Receipt {
	var e algo.Effect
	var mark algo.Mark
	size := 0
	*v = algo.Verdict{}
	r.view(k, l, func(s algo.State) {
		size = s.Len()
		if q := (algo.Request{Now: r.now, Offset: r.offset, Cost: cost, Tag: tag, Legacy: r.legacy()}); force {
			mark = l.Force(v, &e, s, q, r.next)
		} else {
			mark = l.Apply(v, &e, s, &q, r.next)
		}
	})
	if cost > 0 && e.Entries > r.e.cfg.MaxLogEntries {
		c.Status = LogFull
	} else if cost > 0 && e.Op != algo.None {
		c.Status = r.room(c, k, growth(l, &e, size), size == 0)
	}
	if e.Op != algo.None && !r.failed(c) {
		ident := r.identOf(k, l)
		c.Status = r.store(k, ident, &e, size)
		if c.changes = c.Status == OK; c.changes {
			r.tally(k, ident, cost, v)
		}
	}
	return algo.Receipt{Mark: mark, At: r.now, Until: e.Expiry, Interval: l.Interval}
}

// growth is the bytes that an effect adds to a state of size bytes. Only logs grow without
// bound, so an existing counter of another algorithm counts on when memory is full.
func growth(l *algo.Limit, e *algo.Effect, size int) int {
	switch {
	case size == 0:
		return len(l.Ident()) + len(e.State)
	case l.Algorithm != algo.Log:
		return 0
	case e.Op == algo.Replace:
		return len(e.State) - size
	}
	return len(e.State) - e.Drop - e.Cut
}

// store writes the effect of a decision on a state of size bytes.
func (r *Round) store(k txn.Key, ident []byte, e *algo.Effect, size int) Status {
	if cap(e.State) > cap(r.next) {
		r.next = e.State[:0]
	}
	switch {
	case e.Op == algo.None:
		return OK
	case e.Op == algo.Replace:
		return statusOf(r.tx.Put(k, ident, e.State, e.Expiry))
	case e.Cut == 0 || r.turn.Version >= fsm.VersionCut:
		return statusOf(r.tx.Splice(k, ident, e.Drop, e.Cut, e.State, e.Expiry))
	case size > wholeState:
		return Upgrading
	}
	state, _, _ := r.tx.Get(k, ident)
	if len(state) != size {
		return statusOf(txn.ErrRange)
	}
	return statusOf(r.tx.Put(k, ident, slices.Concat(state[e.Drop:size-e.Cut], e.State), e.Expiry))
}

// wholeState is the largest state, in bytes, that is written again as a whole while not
// all members are known to read an effect that cuts it.
const wholeState = 4096 * algo.LogEntry

// takeAll decides all parts on the same state and time. Only if all pass, and all
// effects can be kept, it changes anything.
func (r *Round) takeAll(c *Call) {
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
		for i := 0; i < len(parts) && c.Status == OK; i++ {
			switch p := &parts[i]; {
			case ch == nil:
				r.charge(c, p.key(c.NS), &p.Limit, p.Cost, 0, c.Force, &p.Verdict)
			case !ch.paid(i):
				receipt, _ := r.charge(c, p.key(c.NS), &p.Limit, p.Cost, r.newTag(), c.Force, &p.Verdict)
				ch.Parts[i] = record.Charged{Place: ch.Parts[i].Place, Cost: p.Cost, Receipt: receipt, Verdict: p.Verdict}
			}
		}
		if ch != nil && c.changes && c.Status == OK {
			c.Status = r.remember(c, ch)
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

func (r *Round) takeAllLocally(c *Call) bool {
	c.place(r.tab)
	r.peekParts(c.NS, c.Parts, nil)
	c.conclude()
	c.At = r.now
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
