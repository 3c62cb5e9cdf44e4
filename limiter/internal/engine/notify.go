package engine

import (
	"fmt"
	"math/bits"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
)

// marks reports whether notify_left applies to a limit of the account.
func (a *account) marks(l *algo.Limit) bool {
	return a.rule.NotifyLeft != nil && (l.Dated() || a.TakesCredits(l))
}

// unspent is the allowance of a fixed limit plus the credits that add to it.
func (r *Round) unspent(a *account, l *algo.Limit) int64 {
	credits, _ := r.ledger.Credits(&a.Account, l)
	return max(0, l.Burst-r.counters.Period(a.CounterKey, l).Used) + credits
}

// gauge raises the events of a commit. A commit charges the limits that admitted its hold, but an
// override or an edit may have changed them since, and a warning has to be true when it is sent.
type gauge struct {
	*step
	before []int64 // what was unspent of each limit
}

// gaugeFor reads the limits that the call of a claim would have now. It returns nil if they raise no events.
func (r *Round) gaugeFor(rule *policy.Rule, cl *record.Claim) *gauge {
	if rule.Notify == nil && rule.NotifyLeft == nil {
		return nil
	}
	g := &gauge{step: r.stepOfClaim(rule, cl)}
	if g.banned { // a zero override is a block, not a capacity
		g.limits, g.Credited = g.own, nil
		r.openAccount(&g.account, rule, g.own, true)
	}
	g.before = make([]int64, len(g.limits))
	for i := range g.limits {
		if g.marks(&g.limits[i]) {
			g.before[i] = r.unspent(&g.account, &g.limits[i])
		}
	}
	return g
}

// announce raises the events for the units that have been charged since gaugeFor.
func (r *Round) announce(c *Call, g *gauge, units int64) {
	a := &g.account
	for i := range g.limits {
		l := &g.limits[i]
		if a.rule.Notify != nil && l.Dated() {
			_, spent := r.ledger.Credits(&a.Account, l)
			r.announceShares(c, a, l, r.counters.Period(a.CounterKey, l).Used+spent, units)
		}
		if a.marks(l) {
			r.announceLow(c, a, l, g.before[i], r.unspent(a, l))
		}
	}
}

// announceShares raises an event for each share of a limit that used, which includes cost, has
// reached and the period's mark has not.
func (r *Round) announceShares(c *Call, a *account, l *algo.Limit, used, cost int64) {
	shares := a.rule.Notify
	reached := ledger.Shares{After: highestShare(shares, used, l.Burst)}
	if reached.After == 0 || c.Status != OK {
		return
	}
	reached.Before = highestShare(shares, max(0, used-cost), l.Burst)
	keep := a.rule.Keep
	if a.rule.Bill != nil && !sameUnit(*l, a.rule.Bill[0]) { // the limit has no totals
		keep = 0
	}
	mark, err := r.ledger.RaiseMark(a.CounterKey.Name, l, reached, keep)
	c.failOn(err)
	for _, share := range shares {
		if mark < share && share <= reached.After {
			r.emitAbout(c, a, Event{Type: EventThreshold, Value: share, Detail: fmt.Sprintf("%d%% of %s, %d used", share, l, used)})
		}
	}
}

// highestShare returns the highest of some ascending percentages of a capacity that used has reached, or 0.
func highestShare(shares []int64, used, capacity int64) (highest int64) {
	for _, share := range shares {
		if !reaches(used, capacity, share) {
			break
		}
		highest = share
	}
	return highest
}

// announceLow raises an event for each mark that a charge has taken the balance down to.
func (r *Round) announceLow(c *Call, a *account, l *algo.Limit, before, after int64) {
	for _, mark := range a.rule.NotifyLeft {
		if before > mark && after <= mark {
			detail := fmt.Sprintf("%d left of %s", after, l)
			if a.TakesCredits(l) {
				detail += " and credits"
			}
			r.emitAbout(c, a, Event{Type: EventLow, Value: mark, Detail: detail})
		}
	}
}

// reaches reports whether used is at least a percentage of a limit above 0.
func reaches(used, limit, percent int64) bool {
	usedHigh, usedLow := bits.Mul64(uint64(used), 100)
	high, low := bits.Mul64(uint64(limit), uint64(percent))
	return limit > 0 && (usedHigh > high || usedHigh == high && usedLow >= low)
}
