package engine

import (
	"math"
	"slices"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
)

func optionalDate(ns int64) *time.Time { return new(dateOf(ns)) }

// currentUsage returns the rows of a key that say something.
func (r *Round) currentUsage(rule *policy.Rule, key []byte) (rows []Usage) {
	r.overridden = r.overridden[:0]
	totals, enforced := r.tx.Key(record.TotalSpace, budgetKey(rule, key)), rule.Enforces(budgetKey(rule, key))
	if rule.Keep > 0 && !enforced {
		key = ownKey(rule, totals.Name)
	}
	s := r.lookUp(rule, key)
	if s.banned { // what it has used is under the limits that the override hides
		s.limits, s.credited = s.own, nil
		r.openAccount(&s.account, rule, s.limits, true)
	}
	base := Usage{State: stateOK}
	if until := r.penalty(s.key, record.BlockSubkey).Until; s.banned && s.overrideUntil == forever {
		base.State = stateBlocked
	} else if until = max(until*int64(oneIf(rule.Block != nil)), s.overrideUntil*int64(oneIf(s.banned))); until > r.now {
		base.State, base.BlockedUntil = stateBlocked, optionalDate(until+r.offset)
	}
	limits := slices.Concat(s.limits, s.counting)
	counted := len(limits)
	for _, l := range r.periodsOf(s) {
		if rule.Keep > 0 && l.Dated() && !sharesCounter(limits, l) {
			limits = append(limits, l)
		}
	}
	for i := range limits {
		l, u := &limits[i], base
		r.counterUsage(&u, s, l)
		if rule.Keep > 0 && l.Dated() {
			u.addTotal(r.openTotal(totals, l, true), !enforced || i >= counted)
		}
		if i >= len(s.limits) {
			u.unlimited(l)
		}
		if u.Used+u.Held+u.Credits > 0 || u.State == stateBlocked {
			rows = append(rows, u)
		}
	}
	if rows == nil && base.State == stateBlocked {
		return []Usage{base}
	}
	return rows
}

func (r *Round) counterUsage(u *Usage, s *step, l *algo.Limit) {
	u.Limit, u.Capacity, u.Held = l.String(), l.Burst, r.held(s.key, l.HeldIdent()).Units
	if l.Algorithm != algo.Fixed {
		r.view(s.key, l, func(state algo.State) { u.Used = l.Refundable(state, r.now, r.offset) })
		return
	}
	p, b := r.period(s.key, l), r.balance(&s.account, l)
	u.Used, u.Credits, u.CreditsUsed = p.Used+b.spent(), b.credits(r.now), b.spent()
	u.PeriodStart, u.PeriodEnd = optionalDate(p.Start), optionalDate(p.End)
}

// addTotal completes the row of a counter from the total of its period, which also knows the credits
// that were spent under an override. The counter is incomplete if no enforced limit has charged it.
func (u *Usage) addTotal(t total, incomplete bool) {
	if !t.stored() || t.MarksOnly || t.Tentative && !incomplete {
		return
	}
	credits := max(u.CreditsUsed, t.Credits)
	u.Used, u.CreditsUsed = u.Used-u.CreditsUsed+credits, credits
	if incomplete {
		u.Used = t.Units
	}
	u.PeriodStart, u.PeriodEnd = optionalDate(t.Start), optionalDate(t.End)
}

func (u *Usage) unlimited(l *algo.Limit) {
	u.Limit, u.Capacity = unlimitedText+"/"+l.Period(), Unlimited
}

// closedUsage returns a key's totals for the previous period, that of a date, or those that ended in a range.
func (l *listing) closedUsage(rule *policy.Rule, key []byte) (rows []Usage) {
	for _, s := range l.totalsOf(key) {
		var selected *total
		at := int64(math.MinInt64)
		if l.q.Period == "previous" {
			selected = l.previous(&s)
		} else if !l.q.Ranged() {
			_, day, err := l.dayOf(l.q.Period, s.limit)
			l.decoded(err)
			at = day
		}
		for i := range s.totals {
			t := &s.totals[i]
			// For a rule with notify alone, 0.3.0 stored totals that end with their period.
			if t.MarksOnly || rule.Keep == 0 && t.Legacy && t.expiry <= t.End-l.offset {
				continue
			}
			l.found = true
			if t == selected || t.contains(at) || l.ended.has(t.End) {
				rows = append(rows, l.totalUsage(rule, t))
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b Usage) int { return a.PeriodStart.Compare(*b.PeriodStart) })
	return rows
}

func (r *Round) totalUsage(rule *policy.Rule, t *total) Usage {
	u := Usage{
		Limit: t.Limit, Used: t.Units, CreditsUsed: t.Credits, PeriodStart: optionalDate(t.Start), PeriodEnd: optionalDate(t.End), State: stateOK,
	}
	l, err := r.e.limits.Parse([]byte(t.Limit))
	r.decoded(err)
	u.Capacity = l.Burst
	hasMarker := func(l algo.Limit) bool { return l.Burst == record.LegacyUnlimited }
	if t.Unlimited || t.Legacy && hasMarker(l) && !slices.ContainsFunc(slices.Concat(rule.LimitSets()...), hasMarker) {
		u.unlimited(&l)
	}
	return u
}
