package check

import (
	"cmp"
	"math"
	"slices"

	"limitd/jepsen/check/model"
)

// This file searches for an interval [a, b] of harness time in which clients saw more admitted than
// checkOverAdmissionWall allows. It is enough to try the admissions' starts for a and their ends for
// b: any other interval can shrink to such a one without losing an admission. At most one interval
// is reported for each record and limit.

// limitUsage is what clients saw of one limit on one record.
type limitUsage struct {
	key        key
	limit      model.Limit
	admissions []admission
	frees      []*op // the refunds, resets and flushes that may have taken effect
}

// driftPerMille is how much faster than harness time cluster time may run, in thousandths. It is the
// limiter's own allowance for hardware clocks.
const driftPerMille = 1

// withDrift returns the most cluster time that can pass in t of harness time, rounded up.
func withDrift(t int64) int64 { return t + (t*driftPerMille+999)/1000 }

// verifyBucket measures units as time, at T each. With net(a, b) for what was charged within [a, b],
// less what may have been freed, the bound is
//
//	net(a, b) - withDrift(b) + withDrift(a) <= T*burst
//
// A tree holds the first two terms for every b. The search moves a from the end of the run to its
// start, adds each operation to the tree when a reaches it, and asks the tree for the worst b.
func (u *limitUsage) verifyBucket(r *result) {
	steps, ok := u.sweepSteps()
	if !ok {
		r.undecided(example("the charges of this key do not fit into 63 bits of nanoseconds").onKey(u.key.String()))
		return
	}
	var ends []int64 // the candidates for b
	for _, adm := range u.admissions {
		ends = append(ends, adm.end)
	}
	slices.Sort(ends)
	ends = slices.Compact(ends)
	firstEndFrom := func(t int64) int {
		i, _ := slices.BinarySearch(ends, t)
		return i
	}
	tree := newMaxTree(len(ends), func(i int) int64 { return -withDrift(ends[i]) })
	for _, step := range steps {
		tree.addFrom(firstEndFrom(step.minB), step.amount)
		if step.admitted == nil {
			continue
		}
		a := step.maxA
		worst, i := tree.maxFrom(firstEndFrom(a))
		excess := worst + withDrift(a) - u.capacity()
		if excess > 0 {
			r.violation(u.bucketExample(a, ends[i], excess).onNode(step.admitted.invoke.Node))
			return
		}
	}
}

// capacity returns a bucket's T*burst. The limiter accepts no limit for which that exceeds 2^62.
func (u *limitUsage) capacity() int64 { return u.limit.Interval * u.limit.Burst }

// sweepStep adds an amount to net(a, b) for all a <= maxA and b >= minB.
type sweepStep struct {
	maxA, minB int64
	amount     int64
	admitted   *op // nil if the step frees capacity
}

// sweepSteps returns a bucket's steps by descending maxA, or false if their sum could overflow.
func (u *limitUsage) sweepSteps() ([]sweepStep, bool) {
	var steps []sweepStep
	headroom := int64(math.MaxInt64)
	for _, o := range u.frees { // these count if they overlap [a, b]
		amount := u.capacity() // the most that a reset or a flush can free
		if o.isBoundedRefund() {
			refund := o.parts[0]
			amount = refund.limit.Interval * -refund.cost
		}
		if amount < 0 || amount > headroom {
			return nil, false
		}
		headroom -= amount
		steps = append(steps, sweepStep{maxA: o.end(), minB: o.start(), amount: -amount})
	}
	for _, adm := range u.admissions { // these count if they lie within [a, b]
		if u.limit.Interval > headroom/adm.cost {
			return nil, false
		}
		amount := u.limit.Interval * adm.cost
		headroom -= amount
		steps = append(steps, sweepStep{maxA: adm.start, minB: adm.end, amount: amount, admitted: adm.op})
	}
	// The sort is stable, so at equal times capacity is freed before an admission is judged.
	slices.SortStableFunc(steps, func(x, y sweepStep) int { return cmp.Compare(y.maxA, x.maxA) })
	return steps, true
}

func (u *limitUsage) bucketExample(a, b, excess int64) Example {
	x := example("from %d to %d ns of the run clients saw %d ns worth of units more than %s", a, b, excess, describeLimit(u.limit))
	for _, adm := range u.admissions {
		if adm.start >= a && adm.end <= b {
			x = x.withOps(adm.op)
		}
	}
	return x.onKey(u.key.String())
}

// verifyCounter tries every interval that is shorter than the counter's window.
func (u *limitUsage) verifyCounter(r *result) {
	slices.SortFunc(u.admissions, func(x, y admission) int { return cmp.Compare(x.start, y.start) })
	for i, first := range u.admissions {
		inside := admissionsWithin(u.admissions[i:], u.limit.Shortest())
		allowed := u.maxPerPeriod()
		var sum int64
		for _, last := range inside {
			sum += last.cost
			if sum <= allowed {
				continue // allowed only grows with the interval, so it need not be updated yet
			}
			allowed = u.maxPerPeriod() + u.unitsFreed(first.start, last.end)
			if sum <= allowed {
				continue
			}
			x := example("from %d to %d ns of the run clients saw %d units more than %s allows",
				first.start, last.end, sum-allowed, describeLimit(u.limit))
			for _, adm := range inside {
				x = x.withOps(adm.op)
			}
			r.violation(x.onKey(u.key.String()).onNode(last.op.invoke.Node))
			return
		}
	}
}

// admissionsWithin returns the admissions that end less than a window of cluster time after the
// first one starts, sorted by their ends.
func admissionsWithin(byStart []admission, window int64) (inside []admission) {
	a := byStart[0].start
	for _, adm := range byStart {
		if withDrift(adm.start-a) >= window {
			break
		}
		if withDrift(adm.end-a) < window {
			inside = append(inside, adm)
		}
	}
	slices.SortFunc(inside, func(x, y admission) int { return cmp.Compare(x.end, y.end) })
	return inside
}

// maxPerPeriod returns the most units that a counter admits in less than the length of a window.
func (u *limitUsage) maxPerPeriod() int64 {
	switch u.limit.Algorithm {
	case model.Log:
		return u.limit.Burst
	case model.Sliding:
		return 2*u.limit.Burst - 1
	}
	return 2 * u.limit.Burst
}

// unitsFreed returns the most units that a counter may have regained in [a, b].
func (u *limitUsage) unitsFreed(a, b int64) (units int64) {
	for _, o := range u.frees {
		if o.start() > b || o.end() < a {
			continue
		}
		if o.isBoundedRefund() {
			units += -o.parts[0].cost
		} else {
			units += u.maxPerPeriod() // after a reset or a flush, the whole bound applies anew
		}
	}
	return units
}

// isBoundedRefund reports whether o is a refund whose units fit an int64. One that does not counts as a reset.
func (o *op) isBoundedRefund() bool { return o.isRefund() && o.parts[0].cost != math.MinInt64 }
