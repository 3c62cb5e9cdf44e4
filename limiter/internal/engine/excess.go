package engine

import (
	"slices"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
)

// A forced cost or a commit can go past both the allowance and the credits. Had an earlier call not
// been made, its credits would have paid for that excess. So a refund hands them on to the later
// calls, which give them back to the same grants when they are refunded in turn.

// maxOverruns bounds a [record.Excess]. The excess of further calls stays what it is.
const maxOverruns = 64

func (r *Round) excessOf(k txn.Key) (record.Excess, int64) {
	return load(r, &r.tx, k, record.ExcessSubkey, func(b []byte) (record.Excess, error) { return record.DecodeExcess(slices.Clone(b), r.e.limits.Parse) })
}

// refundable returns the date until which some spent credits can be refunded.
func (b *balance) refundable() (until int64) {
	for i := range b.grants {
		until = max(until, b.grants[i].Refundable)
	}
	return until
}

// noteExcess records where a charge of the limit that credits add to stands among the key's overruns,
// and adds it to them if some of its units are over while an earlier charge can be refunded.
func (r *Round) noteExcess(c *Call, a *account, b *balance, over, debt int64, receipt algo.Receipt) {
	refundable := b.refundable()
	if !r.refundable && refundable <= r.now+r.offset {
		return
	}
	x, expiry := r.excessOf(a.key)
	index := len(x.Calls)
	a.overran = over > 0 && refundable > r.now+r.offset && index < maxOverruns
	if a.overran {
		a.overrun = index
		if x.Epoch == 0 {
			x.Epoch = r.newTag()
		}
		x.Calls = append(x.Calls, record.Overrun{
			At: r.now, Period: b.period.End, Until: b.period.End, Units: over, Debt: debt, Counters: []record.Counted{{Limit: *b.limit, Receipt: receipt}},
		})
		r.putUnbounded(c, a.key, record.ExcessSubkey, x.Append(nil), max(expiry, max(refundable, b.period.End)-r.offset))
	}
	if r.refundable {
		spent := r.spending(a)
		spent.CreditPeriod, spent.ExcessEpoch, spent.ExcessIndex, spent.Overran = b.period.End, x.Epoch, int64(index), a.overran
	}
}

// changeOverrun completes the overrun of the present charge.
func (r *Round) changeOverrun(c *Call, a *account, change func(*record.Overrun)) {
	if x, expiry := r.excessOf(a.key); a.overrun < len(x.Calls) {
		o := &x.Calls[a.overrun]
		change(o)
		r.putUnbounded(c, a.key, record.ExcessSubkey, x.Append(nil), max(expiry, o.Until-r.offset))
	}
}

// lowerExcess takes the units that a negative cost has returned to a counter off its overruns, the latest first.
func (r *Round) lowerExcess(c *Call, b *balance, units int64) {
	x, expiry := r.excessOf(b.key)
	for i := range slices.Backward(x.Calls) {
		if o := &x.Calls[i]; o.Period == b.period.End && sameCounter(o.Counters[0].Limit, *b.limit) {
			n := min(units, o.Units)
			o.Units, units = o.Units-n, units-n
		}
	}
	if expiry != 0 {
		r.putUnbounded(c, b.key, record.ExcessSubkey, x.Append(nil), expiry)
	}
}

// laterExcess is a key's overruns as the refund of one call sees them.
type laterExcess struct {
	record.Excess
	expiry  int64
	from    int           // the first of Calls that is later
	covered []record.Paid // what the credits of earlier refunds have paid of the call's own excess
}

// excessSince takes a call that is being refunded out of its key's overruns.
func (r *Round) excessSince(k txn.Key, x *record.Spent) (e laterExcess) {
	e.Excess, e.expiry = r.excessOf(k)
	if e.Epoch != x.ExcessEpoch { // the list began after the call
		return e
	}
	e.from = min(int(x.ExcessIndex), len(e.Calls))
	if x.Overran && e.from < len(e.Calls) {
		own := &e.Calls[e.from]
		e.covered, own.Covered, own.Units = own.Covered, nil, 0
	}
	return e
}

// absorb lets the allowance pay for the overruns after a charge, of which some units have left their counter.
func (e *laterExcess) absorb(charge *record.Counted, units int64) {
	for i := range e.Calls {
		o := &e.Calls[i]
		if own := &o.Counters[0]; sameCounter(own.Limit, charge.Limit) && own.Receipt.Tag == charge.Receipt.Tag && own.Receipt.End > charge.Receipt.End {
			o.Units, o.Debt = max(0, o.Units-max(0, units-o.Debt)), max(0, o.Debt-units)
		}
	}
}

func sumPaid(all []record.Paid) (units int64) {
	for _, p := range all {
		units += p.Units
	}
	return units
}

// returnCredits gives the credits of a refunded call back to their grants, except those that pay for
// later excess. It returns how many have done either.
func (r *Round) returnCredits(c *Call, k txn.Key, x *record.Spent, e *laterExcess) (returned int64) {
	grants := r.grantsOf(x.Key)
	for _, p := range slices.Concat(x.Grants, e.covered) {
		i := slices.IndexFunc(grants, func(g grant) bool { return g.id == p.ID })
		if i < 0 { // it was purged
			continue
		}
		g := &grants[i]
		units := min(p.Units, g.Units-g.Left)
		returned += units
		if g.Period == x.CreditPeriod {
			g.Spent = max(0, g.Spent-units)
		}
		for j := e.from; j < len(e.Calls) && units > 0; j++ {
			units -= r.cover(c, k, e, j, g, units)
		}
		g.Left += units
		if g.Until <= r.now { // these are lost
			returned -= units
		}
		r.putGrant(c, x.Key, g)
	}
	return returned
}

// cover pays for the i-th overrun with up to some units of a grant that was live at the time, and returns how many.
func (r *Round) cover(c *Call, k txn.Key, e *laterExcess, i int, g *grant, units int64) int64 {
	o := &e.Calls[i]
	n := min(units, o.Units)
	if n == 0 || g.Until <= o.At {
		return 0
	}
	for j := range o.Counters {
		x := &o.Counters[j]
		e.absorb(x, n)
		r.undoCounter(c, k, &x.Limit, n, x.Receipt)
		x.Receipt.End -= n
	}
	at := slices.IndexFunc(o.Covered, func(p record.Paid) bool { return p.ID == g.id })
	if at < 0 {
		at, o.Covered = len(o.Covered), append(o.Covered, record.Paid{ID: g.id})
	}
	o.Units, o.Covered[at].Units = o.Units-n, o.Covered[at].Units+n
	g.Refundable = max(g.Refundable, o.Until)
	if g.Period == o.Period {
		g.Spent += n
	}
	totals := r.tx.Key(record.TotalSpace, k.Name)
	for _, p := range o.Totals {
		if t := r.totalAt(totals, p.Append(nil)); t.stored() {
			t.add(0, n)
			r.putUnbounded(c, totals, p.Append(nil), t.Append(nil), t.expiry)
		}
	}
	return n
}
