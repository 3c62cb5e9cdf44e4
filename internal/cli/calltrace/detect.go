package calltrace

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"unicode"
)

// maxPreamble is how many lines are searched for the header or the first call.
const maxPreamble = 50

// A server may print many messages before its first request. These bound the search for it.
const (
	maxMessages     = 10_000
	maxMessageBytes = 16 << 20
)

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
	s := strings.TrimSpace(first)
	if s[0] == '[' && (len(s) == 1 || strings.TrimSpace(s[1:])[0] == '{') {
		return errors.New("this is a JSON array; write one object per line, for example with jq -c '.[]'")
	}
	if found, err := r.detectLog(); found {
		return err
	}
	if unwrap(first).stream != "" {
		return errors.New("this is a container's log, but no request of a known format is near its start")
	}
	if s[0] == '{' {
		r.openJSON(0)
		return nil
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

// detectLog looks for the first request of a server's log, which a container runtime may have wrapped.
func (r *Reader) detectLog() (found bool, err error) {
	firstObject := -1
	for i, size := 0, 0; i < maxMessages && size < maxMessageBytes; i++ {
		row, ok := r.lines.peek(i)
		text := unwrap(row).text
		if !ok || i < maxPreamble && text == row && !isObject(row) && r.knownHeader(row) {
			break
		}
		size += len(row)
		if !isObject(text) {
			if format, fields := findLogFormat(text); format != nil {
				r.container = newContainer(text != row)
				return true, r.openAccessLog(format, fields)
			}
			continue
		}
		fields, err := parseObject(text)
		if err == nil && !isCaddyMessage(fields) && isRequest(slices.Collect(maps.Keys(fields))) {
			r.container = newContainer(text != row)
			r.openJSON(i)
			return true, nil
		}
		if err == nil && text != row && firstObject < 0 {
			firstObject = i
		}
	}
	if firstObject >= 0 { // a container's calls that are not HTTP requests
		r.container = newContainer(true)
		r.openJSON(firstObject)
	}
	return firstObject >= 0, nil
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
