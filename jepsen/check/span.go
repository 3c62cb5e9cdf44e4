package check

import "math"

// span is the closed interval in which an unknown number lies.
type span struct{ lo, hi int64 }

// These stand for a missing bound. A few of them can be added without overflow.
const (
	minusInfinity = math.MinInt64 / 4
	plusInfinity  = math.MaxInt64 / 4
)

// unbounded is the span of a number about which nothing is known.
var unbounded = span{minusInfinity, plusInfinity}

// bounded reports whether the span has both bounds. Ask before any arithmetic, which can make a
// missing bound look like a very distant one.
func (s span) bounded() bool { return s.lo > minusInfinity && s.hi < plusInfinity }

// empty reports whether the bounds contradict each other.
func (s span) empty() bool { return s.lo > s.hi }

// intersect returns the numbers that are in both spans.
func (s span) intersect(t span) span { return span{max(s.lo, t.lo), min(s.hi, t.hi)} }

// atLeast returns the span without the numbers below lo.
func (s span) atLeast(lo int64) span { return span{max(s.lo, lo), s.hi} }

// atMost returns the span without the numbers above hi.
func (s span) atMost(hi int64) span { return span{s.lo, min(s.hi, hi)} }

// shift returns the span with n added to both bounds.
func (s span) shift(n int64) span { return span{s.lo + n, s.hi + n} }

// plus returns the span of the sum of a number in s and one in t.
func (s span) plus(t span) span { return span{s.lo + t.lo, s.hi + t.hi} }

// hull returns the smallest span that contains both.
func (s span) hull(t span) span {
	switch {
	case s.empty():
		return t
	case t.empty():
		return s
	}
	return span{min(s.lo, t.lo), max(s.hi, t.hi)}
}
