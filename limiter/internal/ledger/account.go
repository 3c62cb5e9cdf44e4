package ledger

import (
	"bytes"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/record"
)

// Account is one key of a rule during one charge.
type Account struct {
	CounterKey txn.Key
	Credited   []byte // the subkey of the limit that the key's credits add to; nil: none can

	outcome
}

// outcome is what a charge has done to an account.
type outcome struct {
	paid      int64         // by credits; negative if they got units back
	keptUntil int64         // the latest expiry of the totals that it added to
	overran   bool          // it is an entry of the key's excess
	overrun   int           // which one
	spent     *record.Spent // nil unless the call can be refunded
}

// Discard forgets a charge whose writes were rolled back.
func (a *Account) Discard() { a.outcome = outcome{} }

// KeptUntil is the latest expiry of the totals that the charge has added to, or 0.
func (a *Account) KeptUntil() int64 { return a.keptUntil }

// SpentCredits reports whether credits have paid for some of the charge.
func (a *Account) SpentCredits() bool { return a.paid > 0 }

// TakesCredits reports whether the key's credits add to a limit.
func (a *Account) TakesCredits(limit *algo.Limit) bool {
	return a.Credited != nil && bytes.Equal(limit.Ident(), a.Credited)
}

func (a *Account) spending() *record.Spent {
	if a.spent == nil {
		a.spent = &record.Spent{Key: a.CounterKey.Name}
	}
	return a.spent
}

// noteCounted notes the charge of a counter for a refund, if it was made.
func (a *Account) noteCounted(o Options, x record.Counted, v *algo.Verdict) {
	if o.Refundable && x.Units > 0 && v.Allowed && x.Receipt.Tag != 0 {
		spent := a.spending()
		spent.Counters = append(spent.Counters, x)
	}
}

// tagFor returns the tag with which a counter tracks a charge for its refund, or 0.
func (l *Ledger) tagFor(cost int64, o Options) uint64 {
	if !o.Refundable || cost <= 0 {
		return 0
	}
	return l.tx.NewTag()
}

// Peek is [counter.Counters.Peek] with the account's credits.
func (l *Ledger) Peek(a *Account, limit *algo.Limit, cost int64) algo.Verdict {
	if !a.TakesCredits(limit) {
		return l.counters.Peek(a.CounterKey, limit, cost)
	}
	if credits, ok := l.UntouchedCredits(a); ok {
		v := l.counters.Peek(a.CounterKey, limit, cost)
		if allowanceCovers := v.Allowed && cost > 0; allowanceCovers || credits == 0 {
			v.Limit += credits
			v.Remaining += credits
			return v
		}
	}
	return l.peekBalance(l.balance(a, limit), cost)
}

// Charged is a limit after a charge.
type Charged struct {
	Left         int64 // with credits, when holds are not counted
	CreditsSpent int64 // in the present period
}

// Charge is [counter.Counters.Charge] with the account's credits.
func (l *Ledger) Charge(a *Account, limit *algo.Limit, cost int64, force bool, o Options, v *algo.Verdict) (Charged, error) {
	if !a.TakesCredits(limit) {
		left, err := l.chargeCounter(a, limit, cost, force, o, v)
		return Charged{Left: left}, err
	}
	// Most charges fit in the allowance, and then need not read the grants into memory.
	credits, untouched := l.UntouchedCredits(a)
	mayFit := cost > 0 && !force
	if untouched && (credits == 0 || mayFit) {
		left, err := l.chargeCounter(a, limit, cost, force, o, v)
		if err != nil || v.Allowed || credits == 0 {
			v.Limit += credits
			v.Remaining += credits
			return Charged{Left: left + credits}, err
		}
	}
	b := l.balance(a, limit)
	left, err := l.chargeBalance(a, b, cost, force, o, v)
	return Charged{Left: left, CreditsSpent: b.spent()}, err
}

// chargeCounter charges a limit without its credits.
func (l *Ledger) chargeCounter(a *Account, limit *algo.Limit, cost int64, force bool, o Options, v *algo.Verdict) (left int64, _ error) {
	decided := *limit
	pastZero := (force || cost < 0) && a.CounterKey.NS == record.PolicySpace
	if pastZero {
		decided = counter.Recording(limit)
	}
	q := counter.Charge{Cost: cost, Force: force, Tag: l.tagFor(cost, o), Class: o.Class}
	receipt, left, err := l.counters.Charge(a.CounterKey, &decided, q, v)
	if o.Refundable {
		a.noteCounted(o, record.Counted{Limit: *limit, Credited: a.TakesCredits(limit), Units: cost, Receipt: receipt}, v)
	}
	if pastZero && limit.Burst == 0 {
		v.Limit = 0
		v.Remaining = 0
		left = 0
	}
	return left, err
}

// Count records a cost on a limit that an override has removed. Call it after the limits in force,
// because what credits have paid for uses up no allowance.
func (l *Ledger) Count(a *Account, limit *algo.Limit, cost int64, o Options) error {
	cost -= a.paid
	if a.spent != nil && a.spent.CreditPeriod != 0 { // 0.4.0 may refund it
		a.spent.CountedUntil = max(a.spent.CountedUntil, l.counters.Period(a.CounterKey, limit).End)
	}
	if cost == 0 {
		return nil
	}
	q := counter.Charge{Cost: cost, Force: cost > 0, Tag: l.tagFor(cost, o), Class: o.Class}
	if a.overran && q.Tag == 0 {
		q.Tag = l.tx.NewTag()
	}
	var v algo.Verdict
	recording := counter.Recording(limit)
	receipt, _, err := l.counters.Charge(a.CounterKey, &recording, q, &v)
	if err != nil {
		return err
	}
	a.noteCounted(o, record.Counted{Limit: *limit, Credited: true, Units: cost, Receipt: receipt}, &v)
	if !a.overran {
		return nil
	}
	end := l.counters.Period(a.CounterKey, limit).End
	return l.changeOverrun(a, func(o *record.Overrun) {
		o.Counters = append(o.Counters, record.Counted{Limit: *limit, Receipt: receipt})
		o.Until = max(o.Until, end)
	})
}
