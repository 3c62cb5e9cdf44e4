package client

import (
	"cmp"
	"math"
	"strconv"
	"strings"
	"time"
)

// untilMore is the time from an admission until more units are available, as in the server's
// RateLimit header. For a bucket in a policy it is an upper bound, because the reply lacks its rate.
func (r *Request) untilMore(d Decision) time.Duration {
	if d.ResetAfter <= 0 {
		if d.Remaining < d.Limit { // held units can return at any time
			return time.Second
		}
		return 0
	}
	var interval time.Duration
	if limits := r.limits(); d.Reason == ReasonFallback && r.Fallback != nil {
		interval = r.Fallback.refill(1)
	} else if d.Index < len(limits) {
		interval = refillInterval(limits[d.Index].Limit)
	}
	if interval <= 0 {
		return d.ResetAfter
	}
	// ResetAfter was rounded up to a millisecond, which must not look like the start of another unit.
	next := min(interval, (d.ResetAfter-time.Millisecond)%interval+time.Millisecond)
	return max(next, d.ResetAfter-time.Duration(d.Limit-1)*interval)
}

// refillInterval is the time in which a bucket refills one unit, or 0 for other limits.
// It does not validate: the cluster has accepted the expression.
func refillInterval(limit string) time.Duration {
	rate, _, _ := strings.Cut(strings.ToLower(strings.Join(strings.Fields(limit), "")), ",")
	if algorithm, rest, named := strings.Cut(rate, ":"); named {
		if rate = rest; algorithm != "gcra" && algorithm != "token" && algorithm != "leaky" {
			return 0
		}
	}
	number, _ := cutRun(rate, "0123456789")
	count, _ := strconv.ParseInt(number, 10, 64)
	_, rest, _ := strings.Cut(strings.Replace(rate, "per", "/", 1), "/")
	var period time.Duration
	for rest != "" {
		var unit string
		number, rest = cutRun(rest, "0123456789.")
		if unit, rest = cutRun(rest, "abcdefghijklmnopqrstuvwxyz"); unit == "" {
			return 0
		}
		n, _ := strconv.ParseFloat(cmp.Or(number, "1"), 64)
		if !strings.HasPrefix(unit, "ms") && !strings.HasPrefix(unit, "milli") {
			n *= unitMillis[unit[0]]
		}
		period += time.Duration(math.Round(n)) * time.Millisecond
	}
	if count <= 0 || period <= 0 {
		return 0
	}
	return (period-1)/time.Duration(count) + 1
}

var unitMillis = map[byte]float64{'s': 1e3, 'm': 60e3, 'h': 3600e3, 'd': 86400e3, 'w': 7 * 86400e3}

// cutRun splits s after the leading characters that are in set.
func cutRun(s, set string) (run, rest string) {
	rest = strings.TrimLeft(s, set)
	return s[:len(s)-len(rest)], rest
}
