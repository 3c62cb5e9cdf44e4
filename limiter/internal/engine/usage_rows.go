package engine

import (
	"math"
	"slices"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/ledger"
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
		s.limits, s.Credited = s.own, nil
		r.openAccount(&s.account, rule, s.limits, true)
	}
	base := Usage{State: stateOK}
	if until := r.penalty(s.CounterKey, record.BlockSubkey).Until; s.banned && s.overrideUntil == forever {
		base.State = stateBlocked
	} else if until = max(until*int64(oneIf(rule.Block != nil)), s.overrideUntil*int64(oneIf(s.banned))); until > r.tx.Now {
		base.State, base.BlockedUntil = stateBlocked, optionalDate(until+r.tx.Offset)
	}
	limits := slices.Concat(s.limits, s.counting)
	counted := len(limits)
	billed := r.periodsOf(s)
	for _, l := range billed {
		if rule.Keep > 0 && l.Dated() && !sharesCounter(limits, l) {
			limits = append(limits, l)
		}
	}
	for i := range limits {
		l, u := &limits[i], base
		r.counterUsage(&u, s, l)
		if !enforced {
			u.addCredits(r.spentWhileEnforced(s, l))
		}
		if rule.Keep > 0 && l.Dated() {
			t := r.ledger.Open(totals.Name, l)
			if rule.Bill != nil && !sharesCounter(billed, *l) {
				t.MarksOnly = true // it may be from before bill, and then lacks the later units
			}
			u.addTotal(t, !enforced || i >= counted)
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
	u.Limit, u.Capacity, u.Held = l.String(), l.Burst, r.counters.Held(s.CounterKey, l.HeldIdent()).Units
	if l.Algorithm != algo.Fixed {
		u.Used = r.counters.Refundable(s.CounterKey, l)
		return
	}
	p := r.counters.Period(s.CounterKey, l)
	u.Credits, u.CreditsUsed = r.ledger.Credits(&s.Account, l)
	u.Used = p.Used + u.CreditsUsed
	u.PeriodStart, u.PeriodEnd = optionalDate(p.Start), optionalDate(p.End)
}

// spentWhileEnforced returns the credits that the present period of a limit has spent, under a rule that spends none now.
func (r *Round) spentWhileEnforced(s *step, l *algo.Limit) int64 {
	a := accountOf(s.CounterKey)
	r.openAccount(&a, s.Rule, s.limits, true)
	_, spent := r.ledger.Credits(&a.Account, l)
	return spent
}

// addCredits raises the credits that a row has used to at least spent.
func (u *Usage) addCredits(spent int64) {
	missing := max(0, spent-u.CreditsUsed)
	u.Used += missing
	u.CreditsUsed += missing
}

// addTotal completes the row of a counter from the total of its period, which also knows the credits
// that were spent under an override. The counter is incomplete if no enforced limit has charged it.
func (u *Usage) addTotal(t ledger.Total, incomplete bool) {
	if !t.Stored() || (t.Tentative && !incomplete) {
		return
	}
	u.PeriodStart, u.PeriodEnd = optionalDate(t.Start), optionalDate(t.End)
	switch {
	case t.MarksOnly:
	case incomplete:
		u.Used, u.CreditsUsed = t.Units, t.Credits
	default:
		u.addCredits(t.Credits)
	}
}

func (u *Usage) unlimited(l *algo.Limit) {
	u.Limit, u.Capacity = unlimitedText+"/"+l.Period(), Unlimited
}

// closedUsage returns a key's totals for the previous period, that of a date, or those that ended in a range.
func (l *listing) closedUsage(rule *policy.Rule, key []byte) (rows []Usage) {
	for _, s := range l.ledger.Totals(key) {
		var selected *ledger.Total
		at := int64(math.MinInt64)
		if l.q.Period == "previous" {
			selected = l.ledger.Previous(&s)
		} else if !l.q.Ranged() {
			_, day, err := l.ledger.DayOf(l.q.Period, s.Limit)
			l.tx.Decoded(err)
			at = day
		}
		for i := range s.Totals {
			t := &s.Totals[i]
			// For a rule with notify alone, 0.3.0 stored totals that end with their period.
			if t.MarksOnly || rule.Keep == 0 && t.Legacy && t.Expiry <= t.End-l.tx.Offset {
				continue
			}
			l.found = true
			if t == selected || t.Contains(at) || l.ended.has(t.End) {
				rows = append(rows, l.totalUsage(rule, t))
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b Usage) int { return a.PeriodStart.Compare(*b.PeriodStart) })
	return rows
}

func (r *Round) totalUsage(rule *policy.Rule, t *ledger.Total) Usage {
	u := Usage{
		Limit: t.Limit, Used: t.Units, CreditsUsed: t.Credits, PeriodStart: optionalDate(t.Start), PeriodEnd: optionalDate(t.End), State: stateOK,
	}
	l, err := r.e.limits.Parse([]byte(t.Limit))
	r.tx.Decoded(err)
	u.Capacity = l.Burst
	hasMarker := func(l algo.Limit) bool { return l.Burst == record.LegacyUnlimited }
	if t.Unlimited || t.Legacy && hasMarker(l) && !slices.ContainsFunc(slices.Concat(rule.LimitSets()...), hasMarker) {
		u.unlimited(&l)
	}
	return u
}
