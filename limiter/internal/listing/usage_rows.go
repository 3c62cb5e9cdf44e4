package listing

import (
	"math"
	"slices"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/rule"
	"limitd/limiter/internal/state"
)

func optionalDate(ns int64) *time.Time { return new(state.DateOf(ns)) }

// currentUsage returns the rows of a key that say something.
func (ls *Lister) currentUsage(r *policy.Rule, key []byte) (rows []Usage) {
	totalsKey := r.BudgetKey(key)
	enforced := r.Enforces(totalsKey)
	if r.Keep > 0 && !enforced {
		key = r.OwnKey(totalsKey)
	}
	ls.rules.Reset()
	s := ls.rules.LookUp(r, key, ls.rules.Profile(r, key))
	ls.rules.LookBehindZero(s)
	base := ls.blockOf(s)

	// The limits in force come first, then those that only count, then those that only have a total.
	limits := slices.Concat(s.InForce, s.Counting)
	counted := len(limits)
	billed := ls.rules.Periods(s)
	for _, l := range billed {
		if r.Keep > 0 && l.Dated() && !counter.Among(limits, l) {
			limits = append(limits, l)
		}
	}
	for i := range limits {
		l, u := &limits[i], base
		ls.counterUsage(&u, s, l)
		if !enforced {
			u.addCredits(ls.rules.SpentWhileEnforced(s, l))
		}
		if r.Keep > 0 && l.Dated() {
			t := ls.ledger.Open(totalsKey, l)
			if r.Bill != nil && !counter.Among(billed, *l) {
				t.MarksOnly = true // it may be from before bill, and then lacks the later units
			}
			u.addTotal(t, !enforced || i >= counted)
		}
		if i >= len(s.InForce) {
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

// blockOf returns a row that says only whether a block or a zero override denies a step, and until when.
func (ls *Lister) blockOf(s *rule.Step) Usage {
	var until int64
	if block := ls.rules.Block(s); s.Rule.Block != nil {
		until = block.Until
	}
	if s.ZeroOverride {
		until = max(until, s.OverrideUntil)
	}
	switch {
	case until == record.Forever:
		return Usage{State: stateBlocked}
	case until > ls.tx.Now:
		return Usage{State: stateBlocked, BlockedUntil: optionalDate(until + ls.tx.Offset)}
	}
	return Usage{State: stateOK}
}

func (ls *Lister) counterUsage(u *Usage, s *rule.Step, l *algo.Limit) {
	u.Limit = l.String()
	u.Capacity = l.Burst
	u.Held = ls.counters.Held(s.CounterKey, l.HeldIdent()).Units
	if l.Algorithm != algo.Fixed {
		u.Used = ls.counters.Refundable(s.CounterKey, l)
		return
	}
	p := ls.counters.Period(s.CounterKey, l)
	u.Credits, u.CreditsUsed = ls.ledger.Credits(&s.Account.Account, l)
	u.Used = p.Used + u.CreditsUsed
	u.PeriodStart, u.PeriodEnd = optionalDate(p.Start), optionalDate(p.End)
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
	u.Limit = request.Unlimited + "/" + l.Period()
	u.Capacity = call.Unlimited
}

// closedUsage returns a key's totals for the previous period, that of a date, or those that ended in a range.
func (page *usagePage) closedUsage(r *policy.Rule, key []byte) (rows []Usage) {
	for _, s := range page.ledger.Totals(key) {
		var previous *ledger.Total
		at := int64(math.MinInt64)
		if page.q.Period == "previous" {
			previous = page.ledger.Previous(&s)
		} else if !page.q.Ranged() {
			_, day, err := page.ledger.DayOf(page.q.Period, s.Limit)
			page.tx.Decoded(err)
			at = day
		}
		for i := range s.Totals {
			t := &s.Totals[i]
			// For a rule with notify alone, 0.3.0 stored totals that end with their period.
			legacyMark := r.Keep == 0 && t.Legacy && t.Expiry <= t.End-page.tx.Offset
			if t.MarksOnly || legacyMark {
				continue
			}
			page.found = true
			if t == previous || t.Contains(at) || page.ended.has(t.End) {
				rows = append(rows, page.totalUsage(r, t))
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b Usage) int { return a.PeriodStart.Compare(*b.PeriodStart) })
	return rows
}

// RowOfTotal returns the row of one total of a key.
func (ls *Lister) RowOfTotal(r *policy.Rule, key []byte, t *ledger.Total) Usage {
	u := ls.totalUsage(r, t)
	u.complete(r, key)
	return u
}

func (ls *Lister) totalUsage(r *policy.Rule, t *ledger.Total) Usage {
	l, err := ls.tx.Config.Parse([]byte(t.Limit))
	ls.tx.Decoded(err)
	u := Usage{
		Limit: t.Limit, Capacity: l.Burst, Used: t.Units, CreditsUsed: t.Credits,
		PeriodStart: optionalDate(t.Start), PeriodEnd: optionalDate(t.End), State: stateOK,
	}
	// A legacy total marks an unlimited period by a capacity, unless the rule really has that one.
	hasMarker := func(l algo.Limit) bool { return l.Burst == record.LegacyUnlimited }
	legacyUnlimited := t.Legacy && hasMarker(l) && !slices.ContainsFunc(slices.Concat(r.LimitSets()...), hasMarker)
	if t.Unlimited || legacyUnlimited {
		u.unlimited(&l)
	}
	return u
}
