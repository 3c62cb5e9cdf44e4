package rule

import (
	"fmt"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
)

// announce adds an event about an account. That of a budget goes to the policy that has charged it.
func (r *Rules) announce(a *Account, e event.Event) error {
	if a.optional {
		return nil
	}
	e.Key = policy.FormatKey(a.CounterKey.Name)
	e.Policy, e.Rule = policy.NamesOf(a.CounterKey.Name)
	if a.rule != nil {
		e.Policy, e.Rule = a.rule.Policy, a.rule.Name
	}
	return r.events.Add(e)
}

// watchesShares reports whether notify applies to a limit of the account.
func (a *Account) watchesShares(l *algo.Limit) bool { return a.rule.Notify != nil && l.Dated() }

// watchesLow reports whether notify_left applies to a limit of the account.
func (a *Account) watchesLow(l *algo.Limit) bool {
	return a.rule.NotifyLeft != nil && (l.Dated() || a.TakesCredits(l))
}

// unspent is the allowance of a fixed limit plus the credits that add to it.
func (r *Rules) unspent(a *Account, l *algo.Limit) int64 {
	credits, _ := r.ledger.Credits(&a.Account, l)
	return max(0, l.Burst-r.counters.Period(a.CounterKey, l).Used) + credits
}

// announceShares raises an event for each share of a limit that used, which includes cost, has
// reached and the period's mark has not. charged is the limit on the billing day of that charge.
func (r *Rules) announceShares(a *Account, l, charged *algo.Limit, used, cost int64) error {
	shares := a.rule.Notify
	reached := ledger.Shares{After: highestShare(shares, used, l.Burst)}
	if reached.After == 0 {
		return nil
	}
	reached.Before = highestShare(shares, max(0, used-cost), l.Burst)
	keep := a.rule.Keep
	if a.rule.Bill != nil && !policy.SameUnit(*l, a.rule.Bill[0]) { // the limit has no totals
		keep = 0
	}
	mark, err := r.ledger.RaiseMark(a.CounterKey.Name, charged, reached, keep)
	if err != nil {
		return err
	}
	for _, share := range shares {
		if share <= mark || share > reached.After {
			continue
		}
		detail := fmt.Sprintf("%d%% of %s, %d used", share, l, used)
		if err := r.announce(a, event.Event{Type: event.Threshold, Value: share, Detail: detail}); err != nil {
			return err
		}
	}
	return nil
}

// highestShare returns the highest of some ascending percentages of a capacity that used has reached, or 0.
func highestShare(shares []int64, used, capacity int64) (highest int64) {
	for _, share := range shares {
		if !ledger.Reaches(used, capacity, share) {
			break
		}
		highest = share
	}
	return highest
}

// announceLow raises an event for each mark that a charge has taken the balance down to.
func (r *Rules) announceLow(a *Account, l *algo.Limit, before, after int64) error {
	for _, mark := range a.rule.NotifyLeft {
		if before <= mark || after > mark {
			continue
		}
		detail := fmt.Sprintf("%d left of %s", after, l)
		if a.TakesCredits(l) {
			detail += " and credits"
		}
		if err := r.announce(a, event.Event{Type: event.Low, Value: mark, Detail: detail}); err != nil {
			return err
		}
	}
	return nil
}

// gauge raises the events of a commit. A commit charges the limits that admitted its hold, but an
// override or an edit may have changed them since, and a warning has to be true when it is sent.
type gauge struct {
	*Step
	claim  *record.Claim
	before []int64 // what was unspent of each limit
}

// gaugeFor reads the limits that the call of a claim would have now. It returns nil if they raise no events.
func (r *Rules) gaugeFor(rule *policy.Rule, cl *record.Claim) *gauge {
	if rule.Notify == nil && rule.NotifyLeft == nil {
		return nil
	}
	g := &gauge{Step: r.stepOfClaim(rule, cl), claim: cl}
	r.LookBehindZero(g.Step)
	g.before = make([]int64, len(g.InForce))
	for i := range g.InForce {
		if g.watchesLow(&g.InForce[i]) {
			g.before[i] = r.unspent(&g.Account, &g.InForce[i])
		}
	}
	return g
}

// announceGauge raises the events for the units that have been charged since gaugeFor.
func (r *Rules) announceGauge(g *gauge, units int64) error {
	a := &g.Account
	for i := range g.InForce {
		l := &g.InForce[i]
		if a.watchesShares(l) {
			_, spent := r.ledger.Credits(&a.Account, l)
			if err := r.announceShares(a, l, r.onAdmittedDay(g.claim, l), r.counters.Period(a.CounterKey, l).Used+spent, units); err != nil {
				return err
			}
		}
		if a.watchesLow(l) {
			if err := r.announceLow(a, l, g.before[i], r.unspent(a, l)); err != nil {
				return err
			}
		}
	}
	return nil
}

// onAdmittedDay returns a limit with the billing day under which a claim was admitted. A mark can be the
// first record of a period, which the claim's total then takes over.
func (r *Rules) onAdmittedDay(cl *record.Claim, l *algo.Limit) *algo.Limit {
	for i := range cl.Limits {
		admitted := &cl.Limits[i].Limit
		if counter.Same(*admitted, *l) && !policy.SamePeriods(*admitted, *l) {
			return new(r.resized(admitted, l.Burst))
		}
	}
	return l
}
