package explain

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"limitd/algo"
)

// ParseDate reads a time of RFC 3339 to the ns, exactly.
func ParseDate(s string) (int64, error) {
	t, err := time.Parse(time.RFC3339Nano, s)
	if err != nil {
		return 0, errors.New("expected an RFC 3339 time, like 2026-03-28T12:00:00Z")
	}
	// time.Parse drops what is finer than a nanosecond.
	if i := strings.IndexAny(s, ".,"); i >= 0 && len(s[i+1:])-len(strings.TrimLeft(s[i+1:], "0123456789")) > 9 {
		return 0, errFine
	}
	if t.Unix() < 0 || t.Unix() >= maxTime/int64(time.Second) {
		return 0, errRange
	}
	return t.UnixNano(), nil
}

// maxTime is the latest time that the limiters are made for, in ns since 1970.
const maxTime = math.MaxInt64 / 2

var (
	errFine  = errors.New("finer than a nanosecond: use at most 9 decimal places")
	errRange = errors.New("out of range: must be from 1970 to 2116")
)

// ParseLimit reads a limit; an error is shown under the character that is wrong.
func ParseLimit(text string) (algo.Limit, error) {
	l, err := algo.Parse(text)
	if l.Algorithm == algo.Concurrent {
		err = &algo.ExprError{Expr: text, Msg: "a concurrency limit has no rate to explain or replay; use it with RL.RESERVE"}
	}
	var bad *algo.ExprError
	if errors.As(err, &bad) {
		line, at := underline(bad.Expr, bad.Pos)
		err = fmt.Errorf("%s\n  %s\n  %s^", bad.Msg, line, strings.Repeat(" ", at))
	}
	return l, err
}

// underline is text as one line in which each byte's column is known, and the column
// of the byte pos. What is not printable ASCII is escaped; a long text is cut.
func underline(text string, pos int) (line string, column int) {
	cut := len(text) > algo.MaxExpr
	if cut {
		text = text[:algo.MaxExpr]
	}
	pos = min(pos, len(text))
	escape := func(s string) string {
		s = strconv.QuoteToASCII(s)
		return strings.ReplaceAll(s[1:len(s)-1], `\"`, `"`)
	}
	before := escape(text[:pos])
	line = before + escape(text[pos:])
	if cut {
		line += "..."
	}
	return line, len(before)
}
