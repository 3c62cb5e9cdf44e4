package algo

import "strconv"

// HeldKind is the first byte of the subkey under which a limit's holds are summed. The
// limit's own subkey follows it.
const HeldKind = 254

// HeldIdent returns the subkey of the record that sums the holds on l, or nil if l takes no
// holds. The result is shared and must not be modified.
func (l *Limit) HeldIdent() []byte {
	if l.expr == nil || l.Algorithm == Leaky {
		return nil
	}
	return l.heldIdent
}

// concurrent reads the rest of concurrent:N.
func (p *exprParser) concurrent(l *Limit) {
	at := p.pos()
	l.limit = p.number("limit", "/", 0)
	if p.rest != "" {
		p.failAt(p.pos(), "a concurrency limit has no period or options: write concurrent:%d", l.limit)
	}
	if l.Burst = l.limit; l.Burst > maxUnits {
		p.failAt(at, "limit %d is too large: at most 2^61", l.limit)
	}
}

func concurrentText(n int64) string { return "concurrent:" + strconv.FormatInt(n, 10) }

// permits decides a concurrency limit as if it had no holds. It has no state of its own.
func (l *Limit) permits(v *Verdict, cost int64) {
	if *v = (Verdict{Allowed: cost <= l.Burst, Limit: l.Burst, Remaining: l.Burst}); !v.Allowed {
		v.RetryAfter = Never
	}
}

// Force is [Limit.Apply] for a cost that was already spent: it is always allowed and is
// recorded past the limit if need be. Debt saturates at 2^61 units or nanoseconds. A zero
// limit records nothing.
func (l *Limit) Force(v *Verdict, e *Effect, s State, q Request, buf []byte) (m Mark) {
	if l.Burst > 0 {
		wide := *l
		wide.Burst = max(l.Burst, maxUnits/max(1, l.Interval))
		wide.Apply(v, &Effect{}, s, &Request{Now: q.Now, Offset: q.Offset}, buf)
		q.Cost, *v = min(q.Cost, v.Remaining), Verdict{}
		m = wide.Apply(v, e, s, &q, buf)
		v.Remaining = max(0, v.Remaining-(wide.Burst-l.Burst))
	}
	v.Allowed, v.Limit, v.RetryAfter = true, l.Burst, 0
	return m
}
