package algo

// Receipt describes an earlier charge to [Limit.Undo].
type Receipt struct {
	Mark
	At       int64 // cluster time of the charge
	Until    int64 // expiry of the record after the charge
	Interval int64 // emission interval of the limit that was charged
}

// Undo refunds up to -q.Cost units of the charge that r describes and returns how many
// came back. The caller refunds each charge once and asks for no more than it cost.
//
// The refund of a tracked charge never leaves more room than if those units had not been
// charged. A leaky bucket refunds only the last slot of its queue, because later callers
// have already been told when to act. For an untracked charge, Undo accounts for elapsed
// time but cannot see resets, other refunds or changes of rate.
//
// The numbers of l affect the verdict only, not what is refunded.
//
//   - gcra and token return the units that have not refilled yet. Refill pays off the oldest
//     charges first.
//   - leaky returns the call's slots only if no other call is queued behind it.
//   - fixed and sliding return the units to the window in which they were charged, while it still
//     counts.
//   - log returns them while the call is in the log. It rewrites later entries, so refund promptly
//     in a long log.
func (l *Limit) Undo(s State, q *Request, r Receipt, buf []byte) (v Verdict, e Effect, refunded int64) {
	// A change of the calendar offset moves the end of a window, so Until does not hold there.
	counts := r.Until > q.Now || l.Dated() && r.Tag != 0
	switch {
	case !counts || q.Cost >= 0 || s.Len() == 0 || !decidable(q.Now, q.Offset):
	case l.Algorithm == Log:
		if refunded = l.undoLog(&v, &e, s, q, r, buf); refunded > 0 {
			return v, e, refunded
		}
	default:
		var all ledgers
		core := all.split(l.Algorithm, s.Head)
		switch g := all.of(l, r.At); l.Algorithm {
		case Fixed, Sliding:
			refunded = l.undoCounter(&e, core, g, q, r, buf)
		case Leaky:
			refunded = undoLeaky(&e, core, g, q, r, buf)
		default:
			refunded = undoBucket(&e, core, g, q, r, buf)
		}
		if e.Op != None {
			e.State = all.append(e.State)
			s = State{Head: e.State}
		}
	}
	l.afterRefund(&v, s, q)
	return v, e, refunded
}

// Refund gives units (1 or more) back of a charge that was made at charged, a time not
// after now: to the window, or the entry of the log, that it was made in, and to no
// other. It is otherwise [Limit.Decide] with a negative cost. It trusts the caller that
// the record still holds those units; [Limit.Undo] checks that.
func (l Limit) Refund(state []byte, now, offset, units, charged int64, buf []byte) (v Verdict, e Effect) {
	v, e = l.Decide(state, now, offset, -units, buf)
	if v.Allowed && (l.Algorithm == Sliding || l.Algorithm == Log) {
		v, e, _ = l.Undo(State{Head: state}, &Request{Now: now, Offset: offset, Cost: -units}, Receipt{At: charged, Until: now + 1}, buf)
		if e.Op == None && l.Burst > 0 { // a refund is always an effect
			e = Effect{Op: Splice, Expiry: now + v.ResetAfter}
		}
	}
	return v, e
}

// afterRefund sets v to the answer of a refund that left the state s.
func (l *Limit) afterRefund(v *Verdict, s State, q *Request) {
	*v = Verdict{}
	l.Apply(v, &Effect{}, s, &Request{Now: q.Now, Offset: q.Offset}, nil)
	v.Allowed, v.RetryAfter, v.Delay = true, 0, 0
}

// undoBucket refunds to a gcra or token state. The result counts a partly refilled unit,
// so that it equals the rise in remaining units.
func undoBucket(e *Effect, core []byte, g *ledger, q *Request, r Receipt, buf []byte) int64 {
	b, ok := readBucket(core)
	if len(core) == tatSize {
		b, ok = bucketState{word(core, 0), r.Interval, q.Now}, r.Interval > 0
	}
	if !ok || b.tat <= q.Now {
		return 0
	}
	used := ceilDiv(b.tat-q.Now, b.interval)
	if r.Tag == 0 {
		b.tat -= Limit{Interval: min(b.interval, r.Interval)}.refund(min(b.tat, r.Until)-q.Now, uint64(-q.Cost))
	} else {
		// Work on the bucket as it was after its last charge; it has only refilled since.
		held := b.units()
		n := g.refundable(r.Mark, -q.Cost, held)
		if n == 0 {
			return 0
		}
		if n == held || g.before(r.End-n) <= 0 { // this includes the partly refilled unit
			b.tat = b.at + (held-n)*b.interval
		} else {
			b.tat -= n * b.interval
		}
		g.remove(r.Mark, n)
	}
	e.replaceBucket(b, buf)
	e.State = e.State[:len(core)]
	return used - ceilDiv(max(0, b.tat-q.Now), b.interval)
}

// undoLeaky frees the slots of a charge if no other caller is queued behind it.
func undoLeaky(e *Effect, core []byte, g *ledger, q *Request, r Receipt, buf []byte) int64 {
	if len(core) != tatSize || word(core, 0) <= q.Now || r.Interval < 1 {
		return 0
	}
	tat := word(core, 0)
	back := Limit{Interval: r.Interval}.refund(tat-q.Now, uint64(-q.Cost))
	switch {
	case r.Tag == 0 && tat == r.Until:
	case r.Tag != 0 && r.End == g.end:
		back = g.refundable(r.Mark, back, tat-q.Now)
		g.end -= back
	default:
		return 0
	}
	e.replaceTAT(tat-back, buf)
	return ceilDiv(back, r.Interval)
}

// undoCounter refunds to the window of a fixed or sliding counter that was charged.
func (l *Limit) undoCounter(e *Effect, core []byte, g *ledger, q *Request, r Receipt, buf []byte) (n int64) {
	refund := func(held *int64) {
		if n = min(-q.Cost, *held); r.Tag != 0 {
			if n = g.refundable(r.Mark, n, *held); n > 0 {
				g.remove(r.Mark, n)
			}
		}
		*held -= n
	}
	if l.Algorithm == Fixed {
		offset := q.Offset
		if l.calendar == nil {
			offset = 0
		}
		if end, used, ok := l.readFixed(core); ok && q.Now+offset < end {
			refund(&used)
			e.replaceFixed(end, used, offset, q.Now, buf)
			l.linger(e, end, offset)
		}
	} else if s, ok := readSliding(core, q.Now, l.period); ok {
		switch r.At - mod(r.At, l.period) {
		case s.start:
			refund(&s.cur)
		case s.start - l.period:
			refund(&s.prev)
		}
		e.replaceSliding(s, q.Now, l.period, buf)
	}
	return n
}
