package ledger

import (
	"slices"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/record"
)

// balance is a fixed limit together with the grants of its key.
type balance struct {
	key    txn.Key
	limit  *algo.Limit
	period algo.Period
	grants []Grant
}

// balance returns nil unless credits apply to the limit.
func (l *Ledger) balance(a *Account, limit *algo.Limit) *balance {
	if !a.TakesCredits(limit) {
		return nil
	}
	grants := l.Grants(a.CounterKey.Name)
	if grants == nil {
		return nil
	}
	b := &balance{a.CounterKey, limit, l.counters.Period(a.CounterKey, limit), grants}
	for i := range grants {
		if g := &grants[i]; g.Period != b.period.End {
			g.Period = b.period.End
			g.Spent = 0
		}
	}
	return b
}

// Credits returns those that add to a limit of the account, and those that its present period has spent.
func (l *Ledger) Credits(a *Account, limit *algo.Limit) (left, spent int64) {
	b := l.balance(a, limit)
	if b == nil {
		return 0, 0
	}
	return b.credits(l.tx.Now), b.spent()
}

// credits is what can be spent at a time.
func (b *balance) credits(at int64) (n int64) {
	for i := range b.grants {
		n += b.grants[i].Usable(at)
	}
	return n
}

// spent is what the present period has taken from credits.
func (b *balance) spent() (n int64) {
	for i := range b.grants {
		n += b.grants[i].Spent
	}
	return n
}

// refundable returns the date until which some spent credits can be refunded.
func (b *balance) refundable() (until int64) {
	for i := range b.grants {
		until = max(until, b.grants[i].Refundable)
	}
	return until
}

// peekBalance decides a cost on a limit that is widened by the credits, so that holds count against both.
func (l *Ledger) peekBalance(b *balance, cost int64) algo.Verdict {
	wide, credits := *b.limit, b.credits(l.tx.Now)
	if credits > 0 {
		wide.Burst = max(wide.Burst, b.period.Used) + credits
	}
	v := l.counters.Peek(b.key, &wide, cost)
	if v.RetryAfter > 0 && cost > b.limit.Burst+b.credits(l.tx.Now+v.RetryAfter) {
		v.RetryAfter = algo.Never
	}
	v.Limit = b.limit.Burst + b.spent() + credits
	return v
}

// chargeBalance takes a cost from the allowance and then from credits. A negative cost undoes that in
// reverse, within the period. It returns what is left when holds are not counted.
func (l *Ledger) chargeBalance(a *Account, b *balance, cost int64, force bool, o Options, v *algo.Verdict) (left int64, err error) {
	if cost == 0 || (cost > 0 && !force) {
		*v = l.peekBalance(b, cost)
		if !v.Allowed || cost == 0 {
			return v.Remaining, nil
		}
	}
	if cost > 0 {
		err = l.spend(a, b, cost, o)
	} else {
		err = l.unspend(a, b, -cost, o)
	}
	if err != nil {
		return 0, err
	}
	*v = l.peekBalance(b, 0)
	v.Allowed = true
	v.RetryAfter = 0
	return max(0, b.limit.Burst-b.period.Used) + b.credits(l.tx.Now), nil
}

// spend takes from the grants what the allowance cannot pay, and charges the rest to the counter.
func (l *Ledger) spend(a *Account, b *balance, cost int64, o Options) error {
	allowance := max(0, b.limit.Burst-b.period.Used)
	debt := max(0, b.period.Used-b.limit.Burst)
	for i := range b.grants {
		g := &b.grants[i]
		units := min(g.Usable(l.tx.Now), max(0, cost-allowance)-a.paid)
		if o.Refundable && units > 0 {
			g.Refundable = max(g.Refundable, b.period.End) // a later call may have a shorter period
			spent := a.spending()
			spent.Grants = append(spent.Grants, record.Paid{ID: g.ID, Units: units})
		}
		if err := l.pay(a, g, units); err != nil {
			return err
		}
	}
	over := cost - a.paid - allowance
	var receipt algo.Receipt
	if cost != a.paid {
		q := counter.Charge{Cost: cost - a.paid, Force: true, Tag: l.tagFor(cost, o), Class: o.Class}
		if q.Tag == 0 && over > 0 && b.refundable() > l.tx.Date() {
			q.Tag = l.tx.NewTag() // the refund of an earlier call may cover it
		}
		var err error
		if receipt, err = l.applyToBalance(a, b, q, o); err != nil {
			return err
		}
	}
	return l.noteExcess(a, b, record.Overrun{Units: over, Debt: debt}, receipt, o)
}

// unspend returns units to the counter's excess, then to the grants, and then to the allowance.
func (l *Ledger) unspend(a *Account, b *balance, units int64, o Options) error {
	debt := max(0, b.period.Used-b.limit.Burst)
	for i := range slices.Backward(b.grants) {
		g := &b.grants[i]
		if err := l.pay(a, g, -min(g.Spent, max(0, units-debt)+a.paid)); err != nil {
			return err
		}
	}
	toCounter := units + a.paid
	if toCounter != 0 {
		if _, err := l.applyToBalance(a, b, counter.Charge{Cost: -toCounter, Class: o.Class}, o); err != nil {
			return err
		}
	}
	return l.lowerExcess(b, toCounter)
}

// pay takes units from a grant, or gives negative ones back.
func (l *Ledger) pay(a *Account, g *Grant, units int64) error {
	if units == 0 {
		return nil
	}
	g.Left -= units
	g.Spent += units
	a.paid += units
	return l.putGrant(a.CounterKey.Name, g, false)
}

// applyToBalance charges the balance's counter.
func (l *Ledger) applyToBalance(a *Account, b *balance, q counter.Charge, o Options) (algo.Receipt, error) {
	var v algo.Verdict
	recording := counter.Recording(b.limit)
	receipt, err := l.counters.Apply(b.key, &recording, q, &v)
	a.noteCounted(o, record.Counted{Limit: *b.limit, Credited: true, Units: q.Cost, Receipt: receipt}, &v)
	b.period = l.counters.Period(b.key, b.limit)
	return receipt, err
}
