package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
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
// If the provider still asks for a pause, the transport first pauses the request's gcra and token limits with
// [Client.Drain], for at most an hour. The request is then sent again after [Backoff], provided that its body can be
// replayed, the provider has not forbidden it and, after a 5xx other than 529, it is idempotent.
// Each try is charged. docs/providers.md lists the signals. examples/providers.md has what differs inside
// OpenAI's and Anthropic's clients.
type Transport struct {
	Client   *Client
	Describe func(*http.Request) Request // what to charge; its ID is ignored

	Base          http.RoundTripper // default: http.DefaultTransport
	MaxTries      int               // default: 5
	MaxRetryAfter time.Duration     // a response that asks for more is returned; default: 1 minute

	// Pause reads another provider's signal. If asked is false, the usual signals apply. A response below
	// 400 pauses the limit, but is not sent again. If Pause reads the body, it must replace it.
	Pause func(*http.Response) (pause time.Duration, asked bool)

	// OnError is told of a pause that could not be shared. The default logs one in 10 s with slog.
	OnError func(*http.Request, error)
}

// RoundTrip implements [http.RoundTripper].
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, charge, base := r.Context(), t.Describe(r), t.Base
	if charge.ID = ""; base == nil {
		base = http.DefaultTransport
	}
	earlier, inLibrary := libraryRetries(r)
	for try := 0; ; try++ {
		if err := t.Client.awaitTurn(ctx, charge); err != nil {
			if r.Body != nil {
				r.Body.Close()
			}
			if denied, ok := errors.AsType[*DeniedError](err); ok && inLibrary {
				return denialResponse(r, denied), nil
			}
			return nil, err
		}
		res, err := base.RoundTrip(r)
		if err != nil {
			return res, err
		}
		pause, asked := t.pauseOf(res)
		if asked {
			if err := t.Client.sharePause(ctx, &charge, pause); err != nil {
				t.report(r, fmt.Errorf("limitd: a provider's pause was not shared with other workers: %w", err))
			}
		}
		if res.StatusCode < http.StatusBadRequest {
			return res, nil
		}
		wait := Backoff(try, pause)
		final := earlier+try+1 >= cmp.Or(t.MaxTries, 5) || (asked && t.tooLong(ctx, pause, wait))
		// Either the transport or the library repeats a call. If both did, their tries would multiply.
		if final || !asked || earlier > 0 || !retryable(r, res) {
			if inLibrary && (final || try > 0) {
				forbidRetry(res)
			}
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

// pauseOf returns the pause that a response asks for.
//
// All SDKs take the time from the first of these headers:
//
//   - retry-after-ms, in milliseconds, which OpenAI and Anthropic send.
//   - Retry-After, in seconds or as a date.
//   - RateLimit: the longest wait of a limit with nothing left.
//   - X-RateLimit-Reset or RateLimit-Reset, as a Unix time or in seconds. It counts if -Remaining
//     is 0, or on a 429 without that header.
//
// A successful response pauses nothing, even if it says that no requests are left. Providers round
// such a wait up to a second, so following it would slow a fast limit to one request a second.
func (t *Transport) pauseOf(res *http.Response) (pause time.Duration, asked bool) {
	if t.Pause != nil {
		if pause, asked := t.Pause(res); asked {
			return max(0, pause), true
		}
	}
	return pauseOf(res, t.Client.now())
}

// tooLong reports whether the caller would rather have the refusal than wait.
func (t *Transport) tooLong(ctx context.Context, pause, wait time.Duration) bool {
	if pause > cmp.Or(t.MaxRetryAfter, time.Minute) {
		return true
	}
	deadline, ok := ctx.Deadline()
	return ok && time.Until(deadline) < wait
}

func retryable(r *http.Request, res *http.Response) bool {
	if r.Body != nil && r.Body != http.NoBody && r.GetBody == nil {
		return false
	}
	if forbidsRetry(res.Header) {
		return false
	}
	idempotent := slices.Contains([]string{"", "GET", "HEAD", "OPTIONS", "PUT", "DELETE"}, r.Method) || r.Header.Get("Idempotency-Key") != ""
	return idempotent || !mayHaveActed(res.StatusCode)
}
