package check

import (
	"fmt"
	"math"
	"math/big"

	"limitd/jepsen/check/model"
)

// checkOverAdmission verifies the bounds of P1 in cluster time. For each record and each limit used
// on it, the units charged, less those refunded in the same time, are at most:
//
//	buckets  burst + t/T, from any decision to any later one, if they are t apart
//	log      the limit, in any interval (t-W, t]
//	sliding  2*limit - 1 in any such interval, and the limit in each window
//	fixed    the limit in each window
//
// Windows are multiples of W since 1970, or those of a calendar. A correct system passes because
// these are the worst cases of the algorithms; algo/worst.go has the proof for sliding. A refund
// counts in full even if the record held less, and a reset or flush starts the count afresh.
//
// It only adds up charges, and does not run the algorithms, so it also finds a mistake that the
// model shares with the limiter. It trusts the traces for order and times. It skips repeats, which
// charge nothing. Different limits on one record are counted separately, as P1 has no joint bound.
func checkOverAdmission(e *evidence, r *result) {
	c := admissionChecker{r: r, tallies: map[key]map[model.Limit]tally{}}
	for _, d := range e.agreed() {
		if d.tookEffect() && d.writes() {
			c.add(d)
		}
	}
	excess := int64(math.MaxInt64)
	if c.totalExcess.IsInt64() {
		excess = c.totalExcess.Int64()
	}
	r.setFigure("over_admitted_units", excess)
}

type admissionChecker struct {
	r           *result
	tallies     map[key]map[model.Limit]tally // a key and a limit determine the record
	totalExcess big.Int                       // in units
}

// add counts a write.
func (c *admissionChecker) add(d *decision) {
	switch {
	case d.isFlush():
		for k := range c.tallies {
			if d.flushes(k.ns) {
				delete(c.tallies, k)
			}
		}
	case d.isReset():
		for _, k := range d.keys() {
			delete(c.tallies, k)
		}
	case d.call.Repeated: // a refund that was made before
	default:
		for i, p := range d.parts {
			if p.cost == 0 || d.alreadyPaid(i) {
				continue
			}
			c.r.Checked++
			if p.cost < 0 {
				c.refund(d, p)
			} else {
				c.charge(d, p)
			}
		}
	}
}

// refund credits every limit on the part's record, because they all share its state.
func (c *admissionChecker) refund(d *decision, p part) {
	for limit, t := range c.tallies[keyOf(p.record)] {
		if limit.Identity != p.record.Kind {
			continue
		}
		units := -p.cost
		if limit.Interval != p.limit.Interval {
			// A bucket gets back time: T of the refund's own limit for each unit.
			units = model.Ceil(units*p.limit.Interval, limit.Interval)
		}
		t.refund(d, units)
	}
}

// charge counts a part under its limit, and reports any excess.
func (c *admissionChecker) charge(d *decision, p part) {
	k := keyOf(p.record)
	excess, first := c.tallyOf(k, p.limit).charge(d, p.cost)
	if excess.Sign() <= 0 {
		return
	}
	c.totalExcess.Add(&c.totalExcess, excess)
	x := example("in the %d ns from %s to %s, %v units were admitted above what %s allows",
		d.row.At-first.row.At, first.row, d.row, excess, describeLimit(p.limit))
	c.r.violation(x.onKey(k.String()).onNode(d.row.Node).withDecision(first).withDecision(d).withRows(d.round.entry.row))
}

// tallyOf returns the tally of a limit on a key, and creates it if necessary.
func (c *admissionChecker) tallyOf(k key, limit model.Limit) tally {
	if c.tallies[k] == nil {
		c.tallies[k] = map[model.Limit]tally{}
	}
	if c.tallies[k][limit] == nil {
		c.tallies[k][limit] = newTally(limit)
	}
	return c.tallies[k][limit]
}

func isCounter(l model.Limit) bool {
	return l.Algorithm == model.Fixed || l.Algorithm == model.Sliding || l.Algorithm == model.Log
}

func describeLimit(l model.Limit) string {
	if isCounter(l) {
		return fmt.Sprintf("%s with %d", l.Identity, l.Burst)
	}
	return fmt.Sprintf("burst %d at one each %d ns", l.Burst, l.Interval)
}
