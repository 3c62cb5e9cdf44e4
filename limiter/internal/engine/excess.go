package engine

import (
	"cmp"
	"slices"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
)

// A forced cost or a commit can go past both the allowance and the credits. Had an earlier call not
// been made, its credits would have paid for that excess. So a refund hands them on to the later
// calls, which give them back to the same grants when they are refunded in turn.

// maxOverruns bounds a [record.Excess]. Further calls share one more entry, which they do not leave.
const maxOverruns = 64

func (r *Round) excessOf(k txn.Key) (record.Excess, int64) {
	return load(r, &r.tx, k, record.ExcessSubkey, func(b []byte) (record.Excess, error) { return record.DecodeExcess(b, r.e.limits.Parse) })
}

// noteExcess records where a charge of the limit that credits add to stands among the key's overruns,
// and adds it to them if some of its units are over while an earlier charge can be refunded.
func (r *Round) noteExcess(c *Call, a *account, b *balance, over int64, receipt algo.Receipt) {
	if !r.document().Refunds || !r.hasLedger() {
		return
	}
	x, expiry := r.excessOf(a.key)
	refundable := slices.MaxFunc(b.grants, func(a, b grant) int { return cmp.Compare(a.Refundable, b.Refundable) }).Refundable
	index := min(len(x.Calls), maxOverruns)
	if over > 0 && refundable > r.now+r.offset {
		if x.Epoch == 0 {
			x.Epoch = r.newTag()
		}
		if index == len(x.Calls) {
			x.Calls = append(x.Calls, record.Overrun{At: r.now})
		}
		a.overran = index < maxOverruns
		if !a.overran {
			receipt.Mark = algo.Mark{}
		}
		o := &x.Calls[index]
		o.Period, o.Units = b.period.End, o.Units+min(over, maxTotal-o.Units)
		o.Counters = []record.Counted{{Limit: *b.limit, Receipt: receipt}}
		r.putUnbounded(c, a.key, record.ExcessSubkey, x.Append(nil), max(expiry, max(refundable, b.period.End)-r.offset))
	}
	if r.refundable {
		spent := r.spending(a)
		spent.CreditPeriod, spent.ExcessEpoch, spent.ExcessIndex, spent.Overran = b.period.End, x.Epoch, int64(index), a.overran
	}
}

// noteExcessCounted adds a limit that an override has removed to the overrun that was just noted.
func (r *Round) noteExcessCounted(c *Call, a *account, l *algo.Limit, receipt algo.Receipt) {
	if x, expiry := r.excessOf(a.key); len(x.Calls) > 0 {
		o := &x.Calls[len(x.Calls)-1]
		o.Counters = append(o.Counters, record.Counted{Limit: *l, Receipt: receipt})
		r.putUnbounded(c, a.key, record.ExcessSubkey, x.Append(nil), expiry)
	}
}

// laterExcess is a key's overruns as the refund of one call sees them.
type laterExcess struct {
	record.Excess
	expiry  int64
	later   []record.Overrun // a part of Calls
	covered []record.Paid    // what the credits of earlier refunds have paid of the call's own excess
}

// excessSince takes a call that is being refunded out of its key's overruns.
func (r *Round) excessSince(k txn.Key, x *record.Spent) (e laterExcess) {
	if x.CreditPeriod == 0 || creditsReturnUntil(x) <= r.now+r.offset {
		return e
	}
	e.Excess, e.expiry = r.excessOf(k)
	e.later = e.Calls
	if e.Epoch == x.ExcessEpoch { // otherwise the list began after the call
		e.later = e.Calls[min(x.ExcessIndex, int64(len(e.Calls))):]
		if x.Overran && len(e.later) > 0 {
			own := &e.later[0]
			e.covered, own.Covered, own.Units = own.Covered, nil, 0
		}
	}
	return e
}

func sumPaid(all []record.Paid) (units int64) {
	for _, p := range all {
		units += p.Units
	}
	return units
}

// returnCredits gives the credits of a refunded call back to their grants, except those that pay for
// later excess. Call it after the counters were refunded. It returns how many have come back, and how
// many have gone to that excess.
func (r *Round) returnCredits(c *Call, k txn.Key, x *record.Spent, e laterExcess) (returned, passedOn int64) {
	grants := r.grantsOf(x.Key)
	for _, p := range slices.Concat(x.Grants, e.covered) {
		i := slices.IndexFunc(grants, func(g grant) bool { return g.id == p.ID })
		if i < 0 { // it was purged
			continue
		}
		g, units := &grants[i], p.Units
		for j := range e.later {
			n := r.cover(c, k, &e.later[j], g, units)
			units, passedOn = units-n, passedOn+n
		}
		units = min(units, g.Units-g.Left)
		g.Left, returned = g.Left+units, returned+units
		if g.Period == x.CreditPeriod {
			g.Spent = max(0, g.Spent-units)
		}
		r.putGrant(c, x.Key, g)
	}
	if e.expiry != 0 {
		r.putUnbounded(c, k, record.ExcessSubkey, e.Append(nil), e.expiry)
	}
	return returned, passedOn
}

// cover pays for an overrun with up to some units of a grant that was live at the time, and returns how many.
func (r *Round) cover(c *Call, k txn.Key, o *record.Overrun, g *grant, units int64) int64 {
	n := min(units, o.Units)
	if g.Until <= o.At || len(o.Counters) == 0 {
		return 0
	}
	if l := &o.Counters[0].Limit; o.Period > r.now+r.offset { // the allowance that the refund has freed pays first
		n = min(n, max(0, r.period(k, l).Used-l.Burst))
	}
	if n == 0 {
		return 0
	}
	for i := range o.Counters {
		x := &o.Counters[i]
		r.undoCounter(c, k, &x.Limit, n, x.Receipt)
		x.Receipt.End -= n
	}
	i := slices.IndexFunc(o.Covered, func(p record.Paid) bool { return p.ID == g.id })
	if i < 0 {
		i, o.Covered = len(o.Covered), append(o.Covered, record.Paid{ID: g.id})
	}
	o.Units, o.Covered[i].Units = o.Units-n, o.Covered[i].Units+n
	g.Refundable = max(g.Refundable, o.Period)
	return n
}
