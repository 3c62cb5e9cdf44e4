package algo

import (
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
)

// String is the limit as an expression that [Parse] reads as the same limit; of
// CL.THROTTLE's, which has none, a description.
func (l Limit) String() string {
	if l.expr != nil {
		return l.text
	}
	return "throttle of " + strconv.FormatInt(l.Burst, 10) + ", one per " + strconv.FormatInt(l.Interval, 10) + " ns"
}

// Extended reports whether l is a zero or concurrent limit or has round=down. Nodes that predate
// these features cannot decode such a limit. They decode the canonical form of any other.
func (l Limit) Extended() bool { return l.Burst == 0 || l.RoundsDown() || l.Algorithm == Concurrent }

// Name is the algorithm as an expression names it.
func (a Algorithm) Name() string {
	if a == Throttle {
		return "throttle"
	}
	for name, b := range algorithmNames {
		if a == b {
			return name
		}
	}
	return "unknown"
}

// Resized returns the expression of l with n units per period. A burst or queue changes
// in proportion. The record stays the same.
func (l Limit) Resized(n int64) string {
	x, o := *l.expr, options{burstAt: -1}
	scaled := func(v int64) int64 {
		product := new(big.Int).Mul(big.NewInt(v), big.NewInt(n))
		if !product.Quo(product, big.NewInt(max(1, l.limit))).IsInt64() {
			return math.MaxInt64
		}
		return product.Int64()
	}
	switch l.Algorithm {
	case GCRA, Token:
		o = options{burst: max(min(1, n), scaled(l.Burst))}
	case Leaky:
		o.queue = scaled(l.Burst - l.Undelayed())
		if l.Staged() {
			x.undelayed = max(1, scaled(l.undelayed))
		}
	}
	x.limit, l.expr = n, &x
	return l.print(o)
}

func (l Limit) print(o options) string {
	if l.Algorithm == Concurrent {
		return concurrentText(l.limit)
	}
	var b strings.Builder
	if l.Algorithm != GCRA {
		b.WriteString(l.Algorithm.Name() + ":")
	}
	b.WriteString(strconv.FormatInt(l.limit, 10) + "/" + l.Period())
	number := func(name string, n int64) { b.WriteString("," + name + "=" + strconv.FormatInt(n, 10)) }
	if l.Staged() {
		number("burst", l.undelayed)
	} else if o.burstAt >= 0 && o.burst != l.limit {
		number("burst", o.burst)
	}
	if o.queue > 0 {
		number("queue", o.queue)
	}
	if l.roundDown {
		b.WriteString(",round=down")
	}
	if c := l.calendar; c != nil {
		if c.zone != "UTC" {
			b.WriteString(",tz=" + c.zone)
		}
		if c.start != time.Monday {
			b.WriteString(",start=" + weekdays[c.start])
		}
		if c.hour > 0 {
			number("hour", int64(c.hour))
		}
		if c.month > 0 {
			number("month", int64(c.month))
		}
		if c.day > 0 {
			number("day", int64(c.day))
		}
	}
	return b.String()
}

// Period is the period as an expression writes it: 1h30m, day; "" for CL.THROTTLE's.
func (l Limit) Period() string {
	switch {
	case l.expr == nil:
		return ""
	case l.calendar != nil:
		return unitNames[l.calendar.unit]
	}
	return printDuration(l.expr.period)
}

// FormatDuration writes a duration of 1 ms or more as [ParseDuration] reads it, such as 1d12h.
func FormatDuration(ns int64) string { return printDuration(ns) }

func printDuration(ns int64) string {
	var b strings.Builder
	for _, u := range durationUnits {
		if n := ns / u.ns; n > 0 {
			b.WriteString(strconv.FormatInt(n, 10) + u.name)
			ns -= n * u.ns
		}
	}
	return b.String()
}
