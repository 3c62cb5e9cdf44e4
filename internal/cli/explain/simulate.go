package explain

import (
	"fmt"
	"io"
	"strconv"

	"limitd/algo"
	"limitd/internal/cli/calltrace"
)

// Simulate replays a trace to its end.
func Simulate(w io.Writer, l algo.Limit, trace *calltrace.Reader, each bool) error {
	r := newReplay(l)
	width := 0 // of the times, as the first one is
	for {
		c, err := trace.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		r.keyColumn = trace.KeyColumn()
		v, err := r.call(c)
		if err != nil {
			return trace.At(c.Line, err)
		}
		if !each {
			continue
		}
		keyTitle, key := "", ""
		if trace.Keyed() {
			keyTitle, key = "  key", "  "+strconv.Quote(c.Key)
		}
		if width == 0 {
			width = 12
			if len(c.Text) > width { // a date, perhaps with a fraction
				width = len("2006-01-02T15:04:05.000000000Z")
			}
			writeEach(w, width, "time", "cost", "allowed", "remaining", "retry_after", "reset_after", "delay", keyTitle)
		}
		allowed := "no"
		if v.Allowed {
			allowed = "yes"
		}
		retry := seconds(v.RetryAfter)
		if v.RetryAfter == algo.Never {
			retry = "-1"
		}
		writeEach(w, width, c.Text, c.Cost, allowed, v.Remaining, retry, seconds(v.ResetAfter), seconds(v.Delay), key)
	}
	if r.calls == 0 {
		return fmt.Errorf("%s: no calls found", trace.Name())
	}
	if each {
		fmt.Fprintln(w)
	}
	r.report(w)
	return nil
}

func writeEach(w io.Writer, width int, time, cost, allowed, remaining, retry, reset, delay, key any) {
	fmt.Fprintf(w, "%-*v %6v %8v %10v %12v %12v %12v%v\n", width, time, cost, allowed, remaining, retry, reset, delay, key)
}
