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
// calls, which get them back when they are refunded in turn.

// maxOverruns bounds a [record.Excess]. Further calls share one more entry.
const maxOverruns = 64

func (r *Round) excessOf(k txn.Key) (record.Excess, int64) {
	return load(r, &r.tx, k, record.ExcessSubkey, func(b []byte) (record.Excess, error) { return record.DecodeExcess(b, r.e.limits.Parse) })
}

// noteExcess records where a charge of the limit that credits add to stands among the key's overruns,
// and adds it to them if some of its units are over.
func (r *Round) noteExcess(c *Call, a *account, b *balance, over int64, mark algo.Mark) {
	if !r.document().Refunds || !r.hasLedger() {
		return
	}
	x, expiry := r.excessOf(a.key)
	refundable := slices.MaxFunc(b.grants, func(a, b grant) int { return cmp.Compare(a.Refundable, b.Refundable) }).Refundable
	overran := over > 0 && refundable > r.now+r.offset
	index := min(len(x.Calls), maxOverruns)
	if overran {
		if x.Epoch == 0 {
			x.Epoch = r.newTag()
		}
		if index == len(x.Calls) {
			x.Calls = append(x.Calls, record.Overrun{})
		}
		x.Calls[index].Limit, x.Calls[index].Period = *b.limit, b.period.End
		x.Calls[index].Units += min(over, maxTotal-x.Calls[index].Units)
		if index < maxOverruns {
			x.Calls[index].Mark = mark
		}
		r.putUnbounded(c, a.key, record.ExcessSubkey, x.Append(nil), max(expiry, max(refundable, b.period.End)-r.offset))
	}
	if r.refundable {
		spent := r.spending(a)
		spent.CreditPeriod = b.period.End
		spent.ExcessEpoch, spent.ExcessIndex, spent.Overran = x.Epoch, int64(index), overran && index < maxOverruns
	}
}

// laterExcess is a key's overruns as the refund of one call sees them.
type laterExcess struct {
	record.Excess
	expiry  int64
	later   []record.Overrun // a part of Calls
	covered int64            // what the credits of earlier refunds have paid of the call's own excess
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
			e.covered, own.Covered, own.Units = own.Covered, 0, 0
		}
	}
	return e
}

// returnCredits gives the credits of a refunded call back to their grants, except those that pay for
// later excess. Call it after the counters were refunded. It returns how many have come back, and how
// many have gone to that excess.
func (r *Round) returnCredits(c *Call, k txn.Key, x *record.Spent, e laterExcess) (returned, passedOn int64) {
	grants := r.grantsOf(x.Key)
	payers := slices.DeleteFunc(slices.Clone(x.Grants), func(p record.Paid) bool { // the others were purged
		return !slices.ContainsFunc(grants, func(g grant) bool { return g.id == p.ID })
	})
	credits := e.covered
	for _, p := range payers {
		credits += p.Units
	}
	if e.expiry != 0 {
		for i := range e.later {
			o := &e.later[i]
			n := min(credits, o.Units)
			if o.Period > r.now+r.offset { // the allowance that the refund has freed pays first
				over := max(0, r.period(k, &o.Limit).Used-o.Limit.Burst)
				n = r.undoCounter(c, k, &o.Limit, min(n, over), algo.Receipt{Mark: o.Mark, At: r.now, Until: forever})
			}
			o.Units, o.Covered, o.Mark.End = o.Units-n, o.Covered+n, o.Mark.End-n
			credits, passedOn = credits-n, passedOn+n
		}
		r.putUnbounded(c, k, record.ExcessSubkey, e.Append(nil), e.expiry)
	}
	left := credits
	give := func(g *grant, n int64) {
		if n <= 0 {
			return
		}
		g.Left, left = g.Left+n, left-n
		if g.Period == x.CreditPeriod {
			g.Spent = max(0, g.Spent-n)
		}
		r.putGrant(c, x.Key, g)
	}
	for _, p := range slices.Backward(payers) {
		g := &grants[slices.IndexFunc(grants, func(g grant) bool { return g.id == p.ID })]
		give(g, min(p.Units, left, g.Units-g.Left))
	}
	for i := range slices.Backward(grants) { // what had covered the call's excess
		if g := &grants[i]; g.Period == x.CreditPeriod {
			give(g, min(left, g.Spent))
		}
	}
	for i := range slices.Backward(grants) { // the same, if that was in another period
		if g := &grants[i]; g.Refundable != 0 {
			give(g, min(left, g.Units-g.Left))
		}
	}
	return credits, passedOn
}
