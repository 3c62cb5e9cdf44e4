package ledger

import (
	"slices"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// A forced cost or a commit can go past both the allowance and the credits. Had an earlier call not
// been made, its credits would have paid for that overrun. So a refund hands them on to the later
// calls, which give them back to the same grants when they are refunded in turn.

// maxOverruns bounds a [record.Excess]. Further overruns stay unpaid, and the credits return to their
// grant. The list ends with its overruns' periods, and those in which the key had spent credits by then.
const maxOverruns = 64

// excess is a [record.Excess] with its expiry, which is 0 until it is stored.
//
// How refunded credits pay for overruns:
//
//   - Returned credits first pay for later calls that were forced past the limit while their grant
//     was live. Suppose that a call spends the last 10 credits, and the next is forced 4 past the
//     limit. Refunding the first returns 6 credits, and the other 4 become credits_used of the
//     second, even if its period is closed.
//   - Refunded credits pay for up to 64 overruns (charges past the limit) of one key. Further ones
//     stay billed as excess, and the credits return to their grant.
type excess struct {
	record.Excess
	expiry int64
}

func (l *Ledger) excessOf(k txn.Key) (x excess) {
	decode := func(b []byte) (record.Excess, error) { return record.DecodeExcess(slices.Clone(b), l.tx.Config.Parse) }
	x.Excess, x.expiry = state.Load(l.tx, k, record.ExcessSubkey, decode)
	return x
}

func (l *Ledger) putExcess(k txn.Key, x *excess) error {
	if x.expiry == 0 {
		return nil
	}
	return l.tx.StoreUnbounded(k, record.ExcessSubkey, x.Append(nil), x.expiry)
}

// noteExcess records where a charge of a balance stands among the key's overruns. It adds the charge to
// them if some of its units are over while an earlier charge can be refunded. own has Units and Debt.
func (l *Ledger) noteExcess(a *Account, b *balance, own record.Overrun, receipt algo.Receipt, o Options) error {
	refundable := b.refundable()
	mayBeCovered := refundable > l.tx.Date()
	if !o.Refundable && !mayBeCovered {
		return nil
	}
	x := l.excessOf(b.key)
	index := len(x.Calls)
	a.overran = own.Units > 0 && mayBeCovered && index < maxOverruns
	if a.overran {
		a.overrun = index
		if x.Epoch == 0 {
			x.Epoch = l.tx.NewTag()
		}
		own.At = l.tx.Now
		own.Period = b.period.End
		own.Until = b.period.End
		own.Counters = []record.Counted{{Limit: *b.limit, Receipt: receipt}}
		x.Calls = append(x.Calls, own)
		x.expiry = max(x.expiry, max(refundable, b.period.End)-l.tx.Offset)
		if err := l.putExcess(b.key, &x); err != nil {
			return err
		}
	}
	if o.Refundable {
		spent := a.spending()
		spent.CreditPeriod = b.period.End
		spent.ExcessEpoch = x.Epoch
		spent.ExcessIndex = int64(index)
		spent.Overran = a.overran
	}
	return nil
}

// changeOverrun completes the overrun of the account's charge, if it is one.
func (l *Ledger) changeOverrun(a *Account, change func(*record.Overrun)) error {
	if !a.overran {
		return nil
	}
	x := l.excessOf(a.CounterKey)
	if a.overrun >= len(x.Calls) {
		return nil
	}
	o := &x.Calls[a.overrun]
	change(o)
	x.expiry = max(x.expiry, o.Until-l.tx.Offset)
	return l.putExcess(a.CounterKey, &x)
}

// lowerExcess takes the units that a negative cost has returned to a counter off its overruns, the latest first.
func (l *Ledger) lowerExcess(b *balance, units int64) error {
	x := l.excessOf(b.key)
	for i := range slices.Backward(x.Calls) {
		o := &x.Calls[i]
		if o.Period == b.period.End && counter.Same(o.Counters[0].Limit, *b.limit) {
			n := min(units, o.Units)
			o.Units -= n
			units -= n
		}
	}
	return l.putExcess(b.key, &x)
}

// laterExcess is a key's overruns as the refund of one call sees them.
type laterExcess struct {
	excess
	from    int           // the first of Calls that is later
	covered []record.Paid // what the credits of earlier refunds have paid of the call's own overrun
}

// excessSince takes a call that is being refunded out of its key's overruns.
func (l *Ledger) excessSince(k txn.Key, x *record.Spent) laterExcess {
	e := laterExcess{excess: l.excessOf(k)}
	if e.Epoch != x.ExcessEpoch { // the list began after the call
		return e
	}
	e.from = min(int(x.ExcessIndex), len(e.Calls))
	if x.Overran && e.from < len(e.Calls) {
		own := &e.Calls[e.from]
		e.covered = own.Covered
		own.Covered = nil
		own.Units = 0
	}
	return e
}

// absorb lets the allowance pay for the overruns after a charge, of which some units have left their counter.
func (e *laterExcess) absorb(charge *record.Counted, units int64) {
	for i := range e.Calls {
		o := &e.Calls[i]
		own := &o.Counters[0]
		if counter.Same(own.Limit, charge.Limit) && own.Receipt.Tag == charge.Receipt.Tag && own.Receipt.End > charge.Receipt.End {
			o.Units = max(0, o.Units-max(0, units-o.Debt))
			o.Debt = max(0, o.Debt-units)
		}
	}
}

// cover pays for the i-th overrun with up to some units of a grant that was live at the time, and returns how many.
func (l *Ledger) cover(k txn.Key, e *laterExcess, i int, g *Grant, units int64) (int64, error) {
	o := &e.Calls[i]
	n := min(units, o.Units)
	if n == 0 || g.Until <= o.At {
		return 0, nil
	}
	for j := range o.Counters {
		x := &o.Counters[j]
		e.absorb(x, n)
		if _, err := l.undoCounter(k, x, n); err != nil {
			return 0, err
		}
		x.Receipt.End -= n
	}
	at := slices.IndexFunc(o.Covered, func(p record.Paid) bool { return p.ID == g.ID })
	if at < 0 {
		at = len(o.Covered)
		o.Covered = append(o.Covered, record.Paid{ID: g.ID})
	}
	o.Units -= n
	o.Covered[at].Units += n
	g.Refundable = max(g.Refundable, o.Until)
	if g.Period == o.Period {
		g.Spent += n
	}
	totals := l.totalKey(k.Name)
	for _, p := range o.Totals {
		t := l.totalAt(totals, p.Append(nil))
		if !t.Stored() {
			continue
		}
		t.add(0, n)
		if err := l.tx.StoreUnbounded(totals, p.Append(nil), t.Append(nil), t.Expiry); err != nil {
			return 0, err
		}
	}
	return n, nil
}
