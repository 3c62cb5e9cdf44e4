package algo

import (
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"
	"time"
)

const dayLength = 24 * int64(time.Hour)

// durationUnits are in the order in which a duration is printed.
var durationUnits = []struct {
	name  string
	ns    int64
	words []string // other spellings, each also with a plural s
}{
	{"w", 7 * dayLength, []string{"wk", "week"}},
	{"d", dayLength, []string{"day"}},
	{"h", int64(time.Hour), []string{"hr", "hour"}},
	{"m", int64(time.Minute), []string{"min", "minute"}},
	{"s", int64(time.Second), []string{"sec", "second"}},
	{"ms", int64(time.Millisecond), []string{"msec", "millisecond"}},
}

const useUnits = "use ms, s, m, h, d, w"

// ParseDuration reads a duration such as 30s, 1h30m or 7d, of 1 ms to most ns.
func ParseDuration(s string, most int64) (int64, error) {
	d, err := time.ParseDuration(s) // faster, but it has no days
	if err != nil && len(s) <= MaxExpr {
		d = time.Duration(new(exprParser).duration(&Limit{expr: &expr{}}, s, 0))
	}
	if d < time.Millisecond || int64(d) > most {
		return 0, fmt.Errorf("%.32q is not a duration from 1ms to %s; write a number and a unit, like 500ms, 30s or 2h", s, printDuration(most))
	}
	return int64(d), nil
}

// period reads a duration, or the name of a calendar window.
func (p *exprParser) period(l *Limit) {
	at := p.pos()
	s := p.until(",")
	unit := slices.Index(unitNames[:], strings.ToLower(s))
	switch {
	case p.err != nil:
	case s == "":
		p.failAt(at, "the period is missing: a number and a unit, like 1m; %s", useUnits)
	case unit > 0 && l.Algorithm == Fixed:
		l.calendar = &calendar{unit: calendarUnit(unit), zone: "UTC", loc: time.UTC, start: time.Monday}
	case strings.ContainsAny(s, digits):
		l.expr.period = p.duration(l, s, at)
	default: // a unit alone means one of it
		l.expr.period = p.unit(l, "1", s, at)
		if l.Algorithm == Fixed && l.expr.period >= dayLength {
			window := "day"
			if l.expr.period > dayLength {
				window = "week"
			}
			p.failAt(at, "%q is ambiguous with fixed: write %s for a calendar window, or %s for a duration", s, window, l.Period())
		}
	}
}

// duration reads numbers with units, such as 1h30m or 1.5 hours. s starts at position at.
func (p *exprParser) duration(l *Limit, s string, at int) int64 {
	sum, begin, end := int64(0), at, at+len(s)
	for last := int64(math.MaxInt64); s != ""; at = end - len(s) {
		number := s[:len(s)-len(strings.TrimLeft(s, digits+"."))]
		n, ok := new(big.Rat).SetString(number)
		if !ok {
			if number == "" {
				number = firstRune(s)
			}
			p.failAt(at, "period: expected a number, not %q; write a number and a unit, like 1m", number)
			return 0
		}
		s = strings.TrimLeft(s[len(number):], blanks)
		unitAt := end - len(s)
		next := strings.IndexAny(s+"0", digits)
		name := strings.TrimRight(s[:next], blanks)
		size := p.unit(l, number, name, unitAt)
		ms := n.Mul(n, big.NewRat(size, 1e6))
		switch {
		case size >= last:
			p.failAt(unitAt, "unit %s is repeated or out of order: write larger units first", name)
		case ms.Cmp(big.NewRat(maxSpan-sum, 1e6)) > 0:
			p.failAt(at, "the period is too long: at most 2^62 ns (146 years)")
		case !ms.IsInt():
			p.failAt(at, "the period must be a whole number of milliseconds")
		}
		if p.err != nil {
			return 0
		}
		sum += ms.Num().Int64() * 1e6
		last, s = size, s[next:]
	}
	if sum == 0 {
		p.failAt(begin, "the period must be longer than 0")
	}
	return sum
}

// unit returns the length in ns of the unit that follows number.
func (p *exprParser) unit(l *Limit, number, name string, at int) int64 {
	if name == "M" {
		p.failAt(at, `unit "M" is ambiguous: write %sm for minutes, or fixed:%d/month for a calendar month`, number, l.limit)
		return 0
	}
	lower := strings.ToLower(name)
	singular := strings.TrimSuffix(lower, "s")
	for _, u := range durationUnits {
		if lower == u.name || slices.Contains(u.words, singular) {
			return u.ns
		}
	}
	switch singular {
	case "":
		p.failAt(at, "the unit of the period is missing, %s", useUnits)
	case "mo", "mon", "month":
		p.failAt(at, "months differ in length: write fixed:%d/month for a calendar month, or a duration like 30d", l.limit)
	case "y", "yr", "year":
		p.failAt(at, "years differ in length: write fixed:%d/year for a calendar year, or a duration like 365d", l.limit)
	default:
		p.failAt(at, "unknown unit %q, %s", name, useUnits)
	}
	return 0
}
