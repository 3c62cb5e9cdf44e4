package rule

import (
	"slices"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/record"
)

// A step adds to totals whatever limits it has met. The rule's mode, the caller's tier and an
// override decide only which periods those totals have.

// quotaPeriods returns the limits whose periods an override adopts. Limits without a calendar may be among them.
func (r *Rules) quotaPeriods(s *Step) []algo.Limit {
	if slices.ContainsFunc(s.Own, func(l algo.Limit) bool { return l.Dated() }) {
		return s.Own
	}
	return r.anchored(s, s.Rule.Longest)
}

// Periods returns the limits whose calendar periods the totals of a resolved step have. Limits
// without a calendar may be among them.
func (r *Rules) Periods(s *Step) []algo.Limit {
	if s.Rule.Bill != nil {
		return r.anchored(s, s.Rule.Bill)
	}
	return r.quotaPeriods(s)
}

// Bill returns the totals that a resolved step adds to. Its periods are valid until the next call.
func (r *Rules) Bill(s *Step) record.Bill {
	periods := r.Periods(s)
	inForce := s.InForce
	if s.ZeroOverride {
		inForce = s.Own
	}
	r.billed = r.billed[:0]
	for _, l := range periods {
		if !l.Dated() {
			continue
		}
		billed := record.BilledLimit{Limit: l, Unlimited: true}
		if i := slices.IndexFunc(inForce, func(other algo.Limit) bool { return counter.Same(l, other) }); i >= 0 {
			billed = record.BilledLimit{Limit: inForce[i]}
		}
		r.billed = append(r.billed, billed)
	}
	bill := record.Bill{Key: s.Key, Keep: s.Rule.Keep, Periods: r.billed}
	if r.tx.HasLedger() { // before, no total can be tentative, so a budget's trial has its own
		bill.Key = s.Rule.BudgetKey(s.Key)
	}
	return bill
}

// notePeriod stores the period of a billing cycle that has just been charged, if the rule bills by
// another. Such a cycle has no total from which its next period could follow. overridden says that
// an override has removed the limit.
func (r *Rules) notePeriod(a *Account, l *algo.Limit, overridden bool) error {
	if a.rule == nil || a.rule.Bill == nil || !l.Cyclic() {
		return nil
	}
	if policy.SameUnit(*l, a.rule.Bill[0]) {
		return nil
	}
	return r.ledger.NotePeriod(a.CounterKey.Name, &record.BilledLimit{Limit: *l, Unlimited: overridden})
}
