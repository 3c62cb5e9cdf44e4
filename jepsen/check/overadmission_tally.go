package check

import (
	"math/big"

	"limitd/jepsen/check/model"
)

// tally adds up the charges and refunds under one limit of one record, for checkOverAdmission. It
// must be given them in the agreed order.
type tally interface {
	// charge adds units, and finds the worst interval that ends with d. If that exceeds the limit's
	// bound, excess is the positive number of units too many, and first is where the interval starts.
	charge(d *decision, units int64) (excess *big.Int, first *decision)

	// refund subtracts units.
	refund(d *decision, units int64)
}

func newTally(limit model.Limit) tally {
	if isCounter(limit) {
		return &counterTally{limit: limit}
	}
	return &bucketTally{limit: limit}
}

// bucketTally verifies a bucket's bound for all pairs of charges i <= j in one pass. The bound is
//
//	T * (net units from i to j) <= T*burst + time(j) - time(i)
//
// Let the level be T * (net units so far) - time. Then the same bound reads
//
//	(level after j) - (level before i) <= T*burst
//
// So the worst i for any j is the one with the lowest level, and no other needs to be kept.
type bucketTally struct {
	limit    model.Limit
	net      big.Int   // T * (net units so far)
	lowest   *big.Int  // the lowest level before a charge; nil before the first
	lowestAt *decision // that charge
}

func (t *bucketTally) refund(_ *decision, units int64) { t.net.Sub(&t.net, t.timeOf(units)) }

func (t *bucketTally) charge(d *decision, units int64) (excess *big.Int, first *decision) {
	before := t.level(d.row.At)
	if t.lowest == nil || before.Cmp(t.lowest) < 0 {
		t.lowest = before
		t.lowestAt = d
	}
	t.net.Add(&t.net, t.timeOf(units))
	excess = t.level(d.row.At)
	excess.Sub(excess, t.lowest)
	excess.Sub(excess, t.timeOf(t.limit.Burst))
	if excess.Sign() > 0 {
		t.lowest = nil // start afresh, so that this excess is reported once
	}
	// Convert from time to units, rounding up.
	excess.Add(excess, big.NewInt(t.limit.Interval-1))
	excess.Div(excess, big.NewInt(t.limit.Interval))
	return excess, t.lowestAt
}

func (t *bucketTally) level(now int64) *big.Int { return new(big.Int).Sub(&t.net, big.NewInt(now)) }

// timeOf returns T * units.
func (t *bucketTally) timeOf(units int64) *big.Int {
	return new(big.Int).Mul(big.NewInt(t.limit.Interval), big.NewInt(units))
}

// counterTally verifies a counter's bounds by summing its recent charges and refunds.
type counterTally struct {
	limit  model.Limit
	recent []tallyItem // those of the current window and of the last two periods, oldest first
}

type tallyItem struct {
	decision *decision
	units    int64 // negative for a refund
}

func (t *counterTally) refund(d *decision, units int64) { t.add(d, -units) }

func (t *counterTally) charge(d *decision, units int64) (*big.Int, *decision) {
	t.add(d, units)
	var excess int64
	var first *decision
	for _, b := range t.bounds(d.row.At) {
		sum, oldest := t.sumFrom(b.from)
		if sum-b.maxUnits > excess {
			excess = sum - b.maxUnits
			first = oldest
		}
	}
	if excess > 0 {
		t.refund(d, excess) // so that this excess is reported once
	}
	return big.NewInt(excess), first
}

// counterBound allows at most maxUnits from a cluster time until now.
type counterBound struct{ from, maxUnits int64 }

func (t *counterTally) bounds(now int64) []counterBound {
	limit := t.limit.Burst
	periodStart := now - t.limit.Period + 1
	windowStart, _ := t.limit.Window(now)
	switch t.limit.Algorithm {
	case model.Log:
		return []counterBound{{periodStart, limit}}
	case model.Sliding:
		return []counterBound{{periodStart, 2*limit - 1}, {windowStart, limit}}
	}
	return []counterBound{{windowStart, limit}}
}

// add appends an item, and drops those that are no longer recent.
func (t *counterTally) add(d *decision, units int64) {
	windowStart, _ := t.limit.Window(d.row.At)
	keepFrom := min(windowStart, d.row.At-2*t.limit.Period+1)
	for len(t.recent) > 0 && t.recent[0].decision.row.At < keepFrom {
		t.recent = t.recent[1:]
	}
	t.recent = append(t.recent, tallyItem{d, units})
}

// sumFrom returns the net units from a cluster time on, and the first decision among them.
func (t *counterTally) sumFrom(from int64) (sum int64, first *decision) {
	for _, item := range t.recent {
		if item.decision.row.At < from {
			continue
		}
		if first == nil {
			first = item.decision
		}
		sum += item.units
	}
	return sum, first
}
