package algo

import "sort"

// The exact sliding log: the time and weight of each admitted call of the last
// period W, oldest first. logstate.go has the two layouts.
//
// An entry that was made at s counts at now if s > now - W, so in any (t-W, t] at
// most limit units are admitted. With used = the sum of those that count:
//
//	allowed = used + cost <= limit
//
// An admission drops what does not count any more and appends itself; nothing
// else of the state is written again. A refund takes from the newest.

// log fills in v and e, which are zero.
func (l *Limit) log(v *Verdict, e *Effect, state State, q *Request, buf []byte) (m Mark) {
	now, cost := q.Now, q.Cost
	v.Limit = l.Burst
	if !decidable(now, 0) {
		v.RetryAfter = Never
		return m
	}
	s, ok := readLog(state, now-l.period)
	if !ok {
		l.unreadable(v, cost)
		return m
	}
	used, newest := s.used, s.newest(s.n)
	switch {
	case cost < 0:
		v.Allowed = true
		used -= units(-cost, used)
		last, before := s.reach(used)
		w := s.rewrite(last, buf)
		if used > before {
			w = w.add(s.time(last), used-before, s.tag(last))
		}
		newest = w.finish(e, l.period)
	case cost > l.Burst:
		v.RetryAfter = Never
	case used > l.Burst-cost:
		i, _ := s.reach(used - (l.Burst - cost) - 1)
		v.RetryAfter = min(max(s.time(i), s.since+1), newest) + l.period - now
	case cost == 0:
		v.Allowed = true
	default:
		v.Allowed = true
		used += cost
		w := s.rewrite(s.n, buf)
		if s.wantsIndex(q) != s.indexed {
			w = s.convert(buf)
		}
		if w.indexed {
			m.Tag = q.Tag
		}
		newest = w.add(max(now, newest), cost, q.Tag).finish(e, l.period)
	}
	v.Remaining = max(0, l.Burst-used)
	v.ResetAfter = newest + l.period - now
	return m
}

// undoLog takes units off the entry of a charge and writes the later entries again. An
// untracked charge is matched by its time alone. If it returns 0, v and e are untouched.
func (l *Limit) undoLog(v *Verdict, e *Effect, state State, q *Request, r Receipt, buf []byte) (refunded int64) {
	s, ok := readLog(state, q.Now-l.period)
	if !ok {
		return 0
	}
	i := s.first + sort.Search(s.n-s.first, func(i int) bool { return s.time(s.first+i) >= r.At })
	for i < s.n && s.time(i) == r.At && s.tag(i) != r.Tag {
		i++
	}
	if i == s.n || s.time(i) != r.At {
		return 0
	}
	w := s.rewrite(i, buf)
	for ; i < s.n; i++ {
		weight := s.weight(i)
		if s.time(i) == r.At && s.tag(i) == r.Tag {
			back := max(0, min(weight, -q.Cost-refunded, s.used-refunded))
			weight, refunded = weight-back, refunded+back
		}
		if weight > 0 {
			w = w.add(s.time(i), weight, s.tag(i))
		}
	}
	if refunded > 0 {
		w.finish(e, l.period)
		*v = Verdict{Allowed: true, Limit: l.Burst, Remaining: max(0, l.Burst-s.used+refunded), ResetAfter: e.Expiry - q.Now}
	}
	return refunded
}
