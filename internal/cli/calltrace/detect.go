package calltrace

import (
	"errors"
	"slices"
	"strings"
	"unicode"
)

// maxPreamble is how many lines are searched for the header or the first call.
const maxPreamble = 50

// detect sets r.decode, and consumes what precedes the header or the first call.
func (r *Reader) detect() error {
	for {
		row, ok := r.lines.peek(0)
		if !ok {
			return nil // Next reports the end or the error
		}
		if strings.HasPrefix(row, w3cFields+" ") {
			return r.openW3C(row)
		}
		if !blank(row) && !strings.HasPrefix(row, "sep=") && (!comment(row) || r.knownHeader(row)) {
			break
		}
		r.lines.skip(1)
	}
	first, _ := r.lines.peek(0)
	switch s := strings.TrimSpace(first); {
	case s[0] == '{':
		j := newJSONLines(r)
		r.decode, r.finish = j.decode, j.finish
		return nil
	case s[0] == '[' && (len(s) == 1 || strings.TrimSpace(s[1:])[0] == '{'):
		return errors.New("this is a JSON array; write one object per line, for example with jq -c '.[]'")
	}
	if format, fields := r.findLogFormat(); format != nil {
		return r.openAccessLog(format, fields)
	}
	for i := range maxPreamble {
		row, ok := r.lines.peek(i)
		if !ok || startsWithDigit(strings.TrimLeft(row, ` "`)) {
			break
		}
		if r.knownHeader(row) {
			if i > 0 {
				r.warn("skipped the lines above the header on line %d", r.lines.number+i+1)
			}
			r.lines.skip(i)
			return r.openTable(row, true)
		}
	}
	_, fields := sniff(first)
	// Unknown names with digits may be a malformed call, unless an option names a column.
	hasOption := r.opts.Time+r.opts.Cost+r.opts.Key != ""
	return r.openTable(first, areNames(fields) && (hasOption || !strings.ContainsAny(first, "0123456789")))
}

// knownHeader reports whether row is a header that names the time column.
func (r *Reader) knownHeader(row string) bool {
	_, fields := sniff(row)
	return !startsWithDigit(r.opts.Time) && areNames(fields) && r.find(timeRole, fields) >= 0
}

// areNames reports whether no field looks like a number or a date.
func areNames(fields []string) bool {
	return len(fields) > 0 && !slices.ContainsFunc(fields, func(f string) bool {
		return f != "" && f != "#" && (!strings.ContainsFunc(f, unicode.IsLetter) || startsWithDigit(f) || clock.MatchString(f))
	})
}

func startsWithDigit(s string) bool { return s != "" && s[0] >= '0' && s[0] <= '9' }
