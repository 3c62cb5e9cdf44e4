package algo

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// MaxExpr is the longest limit expression, in bytes.
const MaxExpr = 128

const (
	blanks = " \t"
	digits = "0123456789"
)

// ExprError says what is wrong with a limit expression, and where.
type ExprError struct {
	Expr string
	Pos  int    // of the character, from 0
	Msg  string // what is wrong, and what would be right
}

func (e *ExprError) Error() string {
	return fmt.Sprintf("%s: %s (character %d)", shown(e.Expr), e.Msg, e.Pos+1)
}

// shown is a text that a client sent, fit for a line.
func shown(s string) string {
	if len(s) > MaxExpr {
		s = s[:MaxExpr] + "..."
	}
	q := strconv.Quote(s)
	if q == `"`+s+`"` && s != "" {
		return s
	}
	return q
}

var algorithmNames = map[string]Algorithm{
	"gcra": GCRA, "token": Token, "leaky": Leaky, "fixed": Fixed, "sliding": Sliding, "log": Log, "concurrent": Concurrent,
}

// Parse reads a limit expression
//
//	[algorithm:]limit/period[,option...]
//
// such as "100/1m", "gcra:30/1m,burst=16", "log:3/10m", "leaky:10/1s,queue=50",
// "fixed:1000/day,tz=Asia/Dhaka". Other common spellings, such as "100 per minute"
// and "10r/s", give the same Limit as their canonical form. The error is an [*ExprError].
//
// A limit has at most 128 characters and 10⁹ units per second. Its period is a whole number of
// milliseconds, and its bucket must refill within 146 years. The time per unit is rounded up to a
// nanosecond, so rounding never admits more.
func Parse(text string) (Limit, error) {
	p := &exprParser{text: text, rest: text}
	l := p.parse()
	if p.err != nil {
		return Limit{}, p.err
	}
	return l, nil
}

// exprParser reads from left to right. After the first error nothing is read.
type exprParser struct {
	text, rest string
	err        *ExprError
}

func (p *exprParser) pos() int { return len(p.text) - len(p.rest) }

func (p *exprParser) failAt(pos int, format string, args ...any) {
	if p.err == nil {
		p.err = &ExprError{p.text, pos, fmt.Sprintf(format, args...)}
		p.rest = ""
	}
}

// until takes what is before the first of the characters, which stays. Trailing
// blanks are dropped.
func (p *exprParser) until(chars string) string {
	i := strings.IndexAny(p.rest, chars)
	if i < 0 {
		i = len(p.rest)
	}
	s := p.rest[:i]
	p.rest = p.rest[i:]
	return strings.TrimRight(s, blanks)
}

// skip drops n bytes and the blanks after them.
func (p *exprParser) skip(n int) { p.rest = strings.TrimLeft(p.rest[n:], blanks) }

func (p *exprParser) parse() Limit {
	if len(p.text) > MaxExpr {
		p.failAt(MaxExpr, "a limit has at most %d characters", MaxExpr)
		return Limit{}
	}
	l := Limit{Algorithm: GCRA, expr: &expr{}}
	p.skip(0)
	if i := strings.IndexAny(p.rest, ":/"); i >= 0 && p.rest[i] == ':' {
		at := p.pos()
		name := p.until(":")
		a, ok := algorithmNames[strings.ToLower(name)]
		if !ok {
			p.failAt(at, "unknown algorithm %s, use gcra, token, leaky, fixed, sliding, log, concurrent", strconv.Quote(name))
			return Limit{}
		}
		l.Algorithm = a
		p.skip(1)
	}
	var o options
	if limitAt := p.pos(); l.Algorithm == Concurrent {
		p.concurrent(&l)
	} else {
		l.limit = p.amount()
		periodAt := p.pos()
		p.period(&l)
		if o = p.options(&l); p.err == nil {
			p.measure(&l, o, limitAt, periodAt)
		}
	}
	if p.err != nil {
		return Limit{}
	}
	l.text = l.print(o)
	l.ident = l.identity()
	l.heldIdent = append([]byte{HeldKind}, l.ident...)
	return l
}

// perSign is what separates the limit from the period: /, r/, "per", "requests per".
var perSign = regexp.MustCompile(`(?i)^(r|reqs?|requests?)?[ \t]*(/|per\b)`)

// amount reads the limit and the separator after it.
func (p *exprParser) amount() int64 {
	n := p.number("limit", "/rR"+blanks, 0)
	p.skip(0)
	sign := perSign.FindString(p.rest)
	switch {
	case sign != "":
		p.skip(len(sign))
	case strings.IndexAny(strings.TrimPrefix(p.rest, ","), digits) == 0:
		p.failAt(p.pos(), "write the limit without separators, then / and the period, like 1000/1h")
	default:
		p.failAt(p.pos(), "a limit is written limit/period, like 100/1m: the period is missing")
	}
	return n
}

// number reads an integer, least or more, that ends at one of the characters of stop.
func (p *exprParser) number(what, stop string, least int64) int64 {
	at := p.pos()
	s := p.until(stop + ",")
	if p.err != nil {
		return 0
	}
	if s == "" {
		p.failAt(at, "%s is missing: expected a whole number, %d or more", what, least)
		return 0
	}
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			p.failAt(at+i, "%s is not a whole number: unexpected %s", what, strconv.Quote(firstRune(s[i:])))
			return 0
		}
	}
	n, err := strconv.ParseInt(s, 10, 64)
	switch {
	case err != nil:
		p.failAt(at, "%s %s is too large", what, s)
	case n < least:
		p.failAt(at, "%s must be %d or more, not %d", what, least, n)
	}
	return n
}

func firstRune(s string) string {
	for _, r := range s {
		return string(r)
	}
	return ""
}
