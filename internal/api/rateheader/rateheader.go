// Package rateheader expresses a decision as an HTTP status and headers, for the HTTP and
// Envoy front ends.
package rateheader

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter"
)

// Flags is the header that tells the application which flag rules would have denied a request.
const Flags = "Limitd-Flags"

// Dialects is a set of header formats.
type Dialects uint8

const (
	Draft10 Dialects = 1 << iota // RateLimit with r and t
	Draft12                      // RateLimit with a and w
	Draft6                       // RateLimit-Limit, -Remaining and -Reset
	Legacy                       // X-RateLimit-Limit, -Remaining and -Reset
)

// DialectNames has the name of each dialect, in the order of their bits.
var DialectNames = []string{"draft-10", "draft-12", "draft-6", "x-ratelimit"}

// Parse reads the names of dialects.
func Parse(names []string) (d Dialects, err error) {
	for _, name := range names {
		i := slices.Index(DialectNames, name)
		if i < 0 {
			return 0, fmt.Errorf("%.64q is unknown: use any of %s", name, strings.Join(DialectNames, ", "))
		}
		d |= 1 << i
	}
	return d, nil
}

// Status is the HTTP status of a decision.
func Status(r *limiter.Result) int {
	switch {
	case r.Allowed:
		return http.StatusOK
	case r.Reason == policy.Banned:
		return http.StatusForbidden
	case r.Reason == policy.Quota:
		return http.StatusPaymentRequired
	case r.Reason == policy.Budget, r.Reason == policy.Overload:
		return http.StatusServiceUnavailable
	}
	return http.StatusTooManyRequests
}

// RetryAfter is the wait of a denial in seconds, at least 1. A call that can never pass
// gets the limit's period, so that clients still back off.
func RetryAfter(r *limiter.Result) int64 {
	if r.RetryAfter == algo.Never {
		return max(1, algo.CeilSeconds(r.Window))
	}
	return max(1, algo.CeilSeconds(r.RetryAfter))
}

// untilMore is the seconds until more units are available. For sliding windows and logs
// that have room it is an upper bound.
func untilMore(r *limiter.Result) int64 {
	switch {
	case !r.Allowed:
		return RetryAfter(r)
	case r.ResetAfter == 0 && r.Remaining < r.Limit: // held units can return at any time
		return 1
	case r.Interval > 0 && r.ResetAfter > 0: // a bucket refills one unit at a time
		next := (r.ResetAfter-1)%r.Interval + 1
		return algo.CeilSeconds(max(next, r.ResetAfter-(r.Limit-1)*r.Interval))
	}
	return algo.CeilSeconds(r.ResetAfter)
}

// Write calls set for each header of a decision.
func (d Dialects) Write(r *limiter.Result, which policy.Headers, set func(name, value string)) {
	if forGood := r.Reason == policy.Banned && r.RetryAfter == algo.Never; !r.Allowed && !forGood && which != policy.NoHeaders {
		set("Retry-After", number(RetryAfter(r)))
	}
	if which != policy.AllHeaders || r.Limit == limiter.Unlimited || r.Reason == policy.Banned {
		return
	}
	quota, remaining, more, window := number(r.Quota), number(r.Remaining), number(untilMore(r)), ""
	if r.Window == 0 {
		quota = number(r.Limit)
	} else if seconds := algo.CeilSeconds(r.Window); r.Window%1e9 == 0 {
		window = ";w=" + number(seconds)
	} else { // the header has only whole seconds, so state the same rate
		quota = number(int64(min(maxNumber, float64(r.Quota)*float64(seconds)*1e9/float64(r.Window))))
		window = ";w=" + number(seconds)
	}
	if d&(Draft10|Draft12) != 0 {
		name := `"default"`
		if r.Rule != "" {
			name = `"` + r.Rule + `"` // a valid name needs no escapes
		}
		state := name
		if d&Draft10 != 0 {
			state += ";r=" + remaining + ";t=" + more
		}
		if d&Draft12 != 0 {
			state += ";a=" + remaining + ";w=" + more
		}
		set("RateLimit", state)
		set("RateLimit-Policy", name+";q="+quota+window)
	} else if d&Draft6 != 0 {
		set("RateLimit-Policy", quota+window)
	}
	if d&Draft6 != 0 {
		set("RateLimit-Limit", quota)
		set("RateLimit-Remaining", remaining)
		set("RateLimit-Reset", more)
	}
	if d&Legacy != 0 {
		set("X-RateLimit-Limit", quota)
		set("X-RateLimit-Remaining", remaining)
		set("X-RateLimit-Reset", more)
	}
}

// maxNumber is the largest integer of a structured header field.
const maxNumber = 999_999_999_999_999

func number(n int64) string { return strconv.FormatInt(min(n, maxNumber), 10) }
