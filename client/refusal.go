package client

import (
	"fmt"
	"io"
	"math"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// statusOverloaded is Anthropic's.
const statusOverloaded = 529

// A reset from these values on is a Unix time, in seconds or in milliseconds.
const (
	unixSeconds = 1e9
	unixMillis  = 1e12
)

var (
	decimal = regexp.MustCompile(`^\d+(\.\d+)?$`)
	quoted  = regexp.MustCompile(`"(\\.|[^"\\])*"`)
	// The drafts of the RateLimit header call the parameters r and t, or a and w.
	noneLeft  = regexp.MustCompile(`;\s*[ra]=0\s*(;|$)`)
	untilMore = regexp.MustCompile(`;\s*[tw]=(\d+)\s*(;|$)`)
)

// pauseOf reports whether a response asks for a pause, and for how long.
func pauseOf(res *http.Response, now time.Time) (pause time.Duration, asked bool) {
	switch res.StatusCode {
	case http.StatusTooManyRequests, statusOverloaded:
		pause, _ = statedPause(res, now)
		return pause, true
	case http.StatusServiceUnavailable:
		pause, asked = statedPause(res, now)
		return pause, asked || res.Header.Get("Retry-After") != ""
	case http.StatusForbidden:
		return statedPause(res, now)
	}
	return 0, false
}

// statedPause reads the first header that gives a time. A date is measured by the server's clock if it sent that.
func statedPause(res *http.Response, now time.Time) (pause time.Duration, stated bool) {
	h := res.Header
	if sent, err := http.ParseTime(h.Get("Date")); err == nil {
		now = sent
	}
	if ms, ok := decimalOf(h.Get("Retry-After-Ms")); ok {
		return fromMillis(ms), true
	}
	if seconds, ok := decimalOf(h.Get("Retry-After")); ok {
		return fromMillis(seconds * 1000), true
	}
	if at, err := http.ParseTime(h.Get("Retry-After")); err == nil {
		return max(0, at.Sub(now)), true
	}
	for item := range strings.SplitSeq(quoted.ReplaceAllString(strings.Join(h.Values("RateLimit"), ","), ""), ",") {
		wait := untilMore.FindStringSubmatch(item)
		if wait != nil && noneLeft.MatchString(item) {
			seconds, _ := decimalOf(wait[1])
			pause, stated = max(pause, fromMillis(seconds*1000)), true
		}
	}
	if stated {
		return pause, true
	}
	for _, prefix := range []string{"X-RateLimit-", "RateLimit-"} {
		reset, ok := decimalOf(h.Get(prefix + "Reset"))
		usedUp := res.StatusCode == http.StatusTooManyRequests
		if left, ok := decimalOf(h.Get(prefix + "Remaining")); ok {
			usedUp = left < 1
		}
		if !ok || !usedUp { // GitHub sends the reset with every response
			continue
		}
		switch {
		case reset >= unixMillis:
			return fromMillis(reset - float64(now.UnixMilli())), true
		case reset >= unixSeconds:
			return fromMillis(reset*1000 - float64(now.UnixMilli())), true
		}
		return fromMillis(reset * 1000), true
	}
	return 0, false
}

func decimalOf(text string) (n float64, ok bool) {
	n, _ = strconv.ParseFloat(text, 64) // infinite if it is too large
	return n, decimal.MatchString(text)
}

func fromMillis(ms float64) time.Duration {
	return time.Duration(math.Ceil(min(max(0, ms), math.MaxInt32*1000))) * time.Millisecond
}

func forbidsRetry(h http.Header) bool {
	return strings.EqualFold(h.Get("X-Should-Retry"), "false") || strings.EqualFold(h.Get("Stripe-Should-Retry"), "false")
}

// mayHaveActed reports whether the provider may have acted on a request that it refused with this status.
func mayHaveActed(status int) bool {
	return status >= http.StatusInternalServerError && status != statusOverloaded
}

func forbidRetry(res *http.Response) {
	if res.Header == nil {
		res.Header = http.Header{}
	}
	res.Header.Set("X-Should-Retry", "false")
}

// libraryRetries returns how often a library with retries of its own has sent this call before. OpenAI's and
// Anthropic's say so in a header, and stop at a response with X-Should-Retry: false.
func libraryRetries(r *http.Request) (n int, inLibrary bool) {
	count, err := strconv.ParseUint(r.Header.Get("X-Stainless-Retry-Count"), 10, 16)
	if err != nil {
		return 0, false
	}
	return int(count), true
}

// denialResponse is a denial as such a library expects it. It would take an error for a broken connection.
func denialResponse(r *http.Request, denied *DeniedError) *http.Response {
	body := fmt.Sprintf(`{"type":"error","error":{"type":"rate_limit_error","code":"limitd_denied","message":%q}}`, denied.Error())
	h := http.Header{"Content-Type": {"application/json"}, "X-Should-Retry": {"false"}}
	if denied.RetryAfter != Never {
		h.Set("Retry-After", strconv.FormatFloat(math.Ceil(denied.RetryAfter.Seconds()), 'f', 0, 64))
	}
	return &http.Response{
		Status: "429 Too Many Requests", StatusCode: http.StatusTooManyRequests, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: h, Body: io.NopCloser(strings.NewReader(body)), ContentLength: int64(len(body)), Request: r,
	}
}
