package client

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// Backoff is how long to wait after try number n, counted from 0, was refused: retryAfter plus a
// random time of up to 2^n seconds, at most a minute. It is never earlier than the server asked.
func Backoff(n int, retryAfter time.Duration) time.Duration {
	return min(max(0, retryAfter), forever) + rand.N(min(time.Minute, time.Second<<min(max(0, n), 6)))
}

// Transport is an [http.RoundTripper] that calls [Client.Wait] before it sends a request, so that
// all processes together keep to a provider's limit.
//
// If the provider still answers 429, or 503 with Retry-After, the transport first pauses the request's gcra and token
// limits with [Client.Drain], for at most an hour. The request is then sent again after [Backoff], provided that its body
// can be replayed and, after a 503, that it is idempotent. Each try is charged.
type Transport struct {
	Client   *Client
	Describe func(*http.Request) Request // what to charge; its ID is ignored

	Base          http.RoundTripper // default: http.DefaultTransport
	MaxTries      int               // default: 5
	MaxRetryAfter time.Duration     // a response that asks for more is returned; default: 1 minute

	// OnError is told of a pause that could not be shared. The default logs one in 10 s with slog.
	OnError func(*http.Request, error)
}

// RoundTrip implements [http.RoundTripper].
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, charge, base := r.Context(), t.Describe(r), t.Base
	if charge.ID = ""; base == nil {
		base = http.DefaultTransport
	}
	for try := 0; ; try++ {
		if err := t.Client.awaitTurn(ctx, charge); err != nil {
			if r.Body != nil {
				r.Body.Close()
			}
			return nil, err
		}
		res, err := base.RoundTrip(r)
		if err != nil || !asksForPause(res) {
			return res, err
		}
		asked := retryAfter(res.Header, t.Client.now())
		if err := t.Client.sharePause(ctx, &charge, asked); err != nil {
			t.report(r, fmt.Errorf("limitd: a provider's pause was not shared with other workers: %w", err))
		}
		if try+1 >= cmp.Or(t.MaxTries, 5) || !retryable(r, res) {
			return res, nil
		}
		wait := Backoff(try, asked)
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < wait || asked > cmp.Or(t.MaxRetryAfter, time.Minute) {
			return res, nil
		}
		res.Body.Close()
		if err := t.Client.sleep(ctx, wait); err != nil {
			return nil, err
		}
		if r = r.Clone(ctx); r.GetBody != nil {
			if r.Body, err = r.GetBody(); err != nil {
				return nil, err
			}
		}
	}
}

func (t *Transport) report(r *http.Request, err error) {
	if t.OnError != nil {
		t.OnError(r, err)
	} else {
		t.Client.logError(r, err)
	}
}

func asksForPause(res *http.Response) bool {
	return res.StatusCode == http.StatusTooManyRequests || res.StatusCode == http.StatusServiceUnavailable && res.Header.Get("Retry-After") != ""
}

func retryable(r *http.Request, res *http.Response) bool {
	if r.Body != nil && r.Body != http.NoBody && r.GetBody == nil {
		return false
	}
	idempotent := slices.Contains([]string{"", "GET", "HEAD", "OPTIONS", "PUT", "DELETE"}, r.Method) || r.Header.Get("Idempotency-Key") != ""
	return res.StatusCode == http.StatusTooManyRequests || idempotent
}

var decimal = regexp.MustCompile(`^\d+(\.\d+)?$`)

// retryAfter reads seconds or a date. A date is measured by the server's clock if it sent that.
func retryAfter(h http.Header, now time.Time) time.Duration {
	if decimal.MatchString(h.Get("Retry-After")) {
		n, _ := strconv.ParseFloat(h.Get("Retry-After"), 64) // infinite if it is too large
		return time.Duration(math.Ceil(min(n, math.MaxInt32)*1000)) * time.Millisecond
	}
	if sent, err := http.ParseTime(h.Get("Date")); err == nil {
		now = sent
	}
	at, _ := http.ParseTime(h.Get("Retry-After"))
	return max(0, at.Sub(now))
}
