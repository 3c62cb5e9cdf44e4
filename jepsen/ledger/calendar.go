package ledger

import (
	"strings"
	"time"
)

const oneDay = 24 * time.Hour

// period is the period of a fixed limit.
type period string

const (
	daily   period = "day"
	monthly period = "month"
	yearly  period = "year"
	bucket  period = "" // of a gcra limit that refills between two steps
)

func (p period) shortest() time.Duration {
	return map[period]time.Duration{daily: 1, monthly: 28, yearly: 365}[p] * oneDay
}

func (p period) longest() time.Duration {
	return map[period]time.Duration{daily: 1, monthly: 31, yearly: 366}[p] * oneDay
}

// periodOf reads the period of a limit as the cluster prints it.
func periodOf(limit string) period {
	for _, p := range []period{daily, monthly, yearly} {
		if strings.Contains(limit, "/"+string(p)) {
			return p
		}
	}
	return bucket
}

// dhaka has no daylight saving time, so the model needs no zone data.
var dhaka = time.FixedZone("Asia/Dhaka", 6*60*60)

// window is one period: from start up to, but not including, end.
type window struct{ start, end time.Time }

func (w window) has(t time.Time) bool { return !t.Before(w.start) && t.Before(w.end) }

func (w window) overlaps(o window) bool { return w.start.Before(o.end) && o.start.Before(w.end) }

func (w window) equal(o window) bool { return w.start.Equal(o.start) && w.end.Equal(o.end) }

func (w window) String() string {
	return w.start.UTC().Format("2006-01-02T15") + ".." + w.end.UTC().Format("2006-01-02T15")
}

// cycle says when periods begin.
type cycle struct {
	month time.Month
	day   int
	zone  *time.Location
}

// boundary returns the start of a period in the nth day, month or year after that of t.
func (c cycle) boundary(p period, t time.Time, n int) time.Time {
	year, month, day := t.In(c.zone).Date()
	switch p {
	case daily:
		return time.Date(year, month, day+n, 0, 0, 0, 0, c.zone)
	case monthly:
		month += time.Month(n)
	default:
		year, month = year+n, c.month
	}
	last := time.Date(year, month+1, 0, 0, 0, 0, 0, c.zone).Day()
	return time.Date(year, month, min(c.day, last), 0, 0, 0, 0, c.zone)
}

// around returns the regular period that has t.
func (c cycle) around(p period, t time.Time) window {
	n := 0
	if c.boundary(p, t, 0).After(t) {
		n = -1
	}
	return window{c.boundary(p, t, n), c.boundary(p, t, n+1)}
}
