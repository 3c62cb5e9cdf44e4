package ledger

import (
	"slices"

	"limitd/internal/store/txn"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/record"
)

// Finish ends a charge of some units, and returns what [Ledger.Refund] needs to undo it, or nil if it
// was not refundable. Pass that to KeepRefundable.
func (a *Account) Finish(units int64) *record.Spent {
	if a.spent != nil {
		a.spent.Units = units
	}
	return a.spent
}

// KeepRefundable keeps the grants and the overrun of a charge until a time, so that a refund finds
// them after their period has ended.
func (l *Ledger) KeepRefundable(x *record.Spent, until int64) error {
	date := until + l.tx.Offset
	paid := x.Grants
	if x.Overran {
		k := l.tx.Key(record.PolicySpace, x.Key)
		if e := l.excessOf(k); e.Epoch == x.ExcessEpoch && int(x.ExcessIndex) < len(e.Calls) {
			own := &e.Calls[x.ExcessIndex]
			own.Until = max(own.Until, date)
			e.expiry = max(e.expiry, until)
			if err := l.putExcess(k, &e); err != nil {
				return err
			}
			paid = slices.Concat(paid, own.Covered)
		}
	}
	if paid == nil {
		return nil
	}
	for _, g := range l.Grants(x.Key) {
		hasPaid := slices.ContainsFunc(paid, func(p record.Paid) bool { return p.ID == g.ID })
		if !hasPaid || g.Refundable >= date {
			continue
		}
		g.Refundable = date
		if err := l.putGrant(x.Key, &g, false); err != nil {
			return err
		}
	}
	return nil
}

// Refund undoes the charge of one rule, whatever the document says by now. It returns the most units
// that a counter, a balance or a total got back.
func (l *Ledger) Refund(x *record.Spent) (units int64, _ error) {
	k := l.tx.Key(record.PolicySpace, x.Key)
	later := l.excessSince(k, x)
	covered := sumPaid(later.covered)
	var allowance int64
	for i := range x.Counters {
		counted := &x.Counters[i]
		if counted.Credited { // covered units have left the counter already
			counted.Units -= covered
			counted.Receipt.End -= covered
		}
		returned, err := l.undoCounter(k, counted, counted.Units)
		if err != nil {
			return 0, err
		}
		later.absorb(counted, counted.Units)
		units = max(units, returned)
		if counted.Credited {
			allowance = max(allowance, returned)
		}
	}
	credits, err := l.returnCredits(k, x, &later)
	if err != nil {
		return 0, err
	}
	units = max(units, allowance+credits)
	if err := l.putExcess(k, &later.excess); err != nil {
		return 0, err
	}
	unposted, err := l.unpost(x, covered+sumPaid(x.Grants))
	return min(x.Units, max(units, unposted)), err
}

func sumPaid(all []record.Paid) (units int64) {
	for _, p := range all {
		units += p.Units
	}
	return units
}

// undoCounter returns up to the last units of a tracked charge to its counter, and says how many came back.
func (l *Ledger) undoCounter(k txn.Key, x *record.Counted, units int64) (int64, error) {
	recording := counter.Recording(&x.Limit)
	return l.counters.UndoUnits(k, &recording, units, x.Receipt)
}

// returnCredits gives the credits of a refunded call back to their grants, except those that pay for
// later overruns. It returns how many have done either.
func (l *Ledger) returnCredits(k txn.Key, x *record.Spent, later *laterExcess) (returned int64, _ error) {
	paid := slices.Concat(x.Grants, later.covered)
	if paid == nil {
		return 0, nil
	}
	grants := l.Grants(x.Key)
	for _, p := range paid {
		i := slices.IndexFunc(grants, func(g Grant) bool { return g.ID == p.ID })
		if i < 0 { // it was purged
			continue
		}
		g := &grants[i]
		units := min(p.Units, g.Units-g.Left)
		if g.Period == x.CreditPeriod {
			g.Spent = max(0, g.Spent-units)
		}
		for j := later.from; j < len(later.Calls) && units > 0; j++ {
			covered, err := l.cover(k, later, j, g, units)
			if err != nil {
				return 0, err
			}
			units -= covered
			returned += covered
		}
		g.Left += units
		if g.Until > l.tx.Now { // otherwise they are lost
			returned += units
		}
		if err := l.putGrant(x.Key, g, false); err != nil {
			return 0, err
		}
	}
	return returned, nil
}

// unpost takes a charge, of which credits have paid for some, off its totals, open or closed. It returns the most
// that one of them has fallen.
func (l *Ledger) unpost(x *record.Spent, credits int64) (units int64, _ error) {
	k := l.totalKey(x.TotalKey)
	for _, p := range x.Totals {
		t := l.postedTotal(k, &p)
		if !t.Stored() {
			continue
		}
		units = max(units, min(t.Units, p.Units))
		t.add(-p.Units, -credits)
		p.End = t.End
		if err := l.tx.StoreUnbounded(k, p.Append(nil), t.Append(nil), t.Expiry); err != nil {
			return 0, err
		}
	}
	return units, nil
}

// postedTotal returns the total that a charge has added to, also if it has moved since. It is not stored if it was purged.
func (l *Ledger) postedTotal(k txn.Key, p *record.Posted) Total {
	if t := l.totalAt(k, p.Append(nil)); t.Epoch == p.Epoch {
		return t
	}
	for _, t := range under(l.Totals(k.Name), p.Limit) {
		if t.Epoch == p.Epoch {
			return t
		}
	}
	return Total{}
}
