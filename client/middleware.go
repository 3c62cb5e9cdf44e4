package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// MiddlewareOptions configure [Client.Middleware].
type MiddlewareOptions struct {
	// Skip exempts requests, such as health checks.
	Skip func(*http.Request) bool
	// Settle, if set, holds the cost while the handler runs, and then says from the response's status
	// what to charge. Failure rules and concurrency limits need a hold. An [Outcome] that the handler has reported
	// through [PermitFrom] takes precedence. Otherwise a disconnect, a panic, a short body or an unknown result counts as SettleFail.
	// So does the handler's own [Hold.Commit] without an Outcome. A handler that hijacks the connection has the status 101.
	Settle func(status int) Settlement
	// PermitTTL is the ttl of that hold, which renews itself; the default is a minute. Without Settle, it also takes
	// a hold, which is committed afterwards unless the handler has settled it through [PermitFrom].
	PermitTTL time.Duration
	// FailOpen admits requests on ErrUnavailable and OOM instead of answering 503, after
	// Options.FallbackTimeout or the wait for a first login. Other errors never admit.
	FailOpen bool
	// RetryAfterOnly hides limits and rule names, for routes such as a login. So does a policy's headers key.
	RetryAfterOnly bool
	// OnError receives errors. The default logs one in 10 s with slog.
	OnError func(*http.Request, error)
	// OnRefusal answers a request that was denied or could not be checked, in place of the problem document.
	// Retry-After and the rate limit headers are already set, but the status is not. If it writes nothing,
	// the problem document is sent. The handler never runs.
	OnRefusal func(http.ResponseWriter, *http.Request, Refusal)
}

// Refusal describes the answer to a request that the middleware does not admit.
type Refusal struct {
	// Status is 429, 402, 403 or 503 for a denial, and 400, 500 or 503 for an error.
	Status int
	// Message may be shown to the caller.
	Message string
	// RetryAfter is the value of the header Retry-After, or 0 if there is none.
	RetryAfter time.Duration
}

type (
	decisionKey struct{}
	permitKey   struct{}
)

// DecisionFrom returns the decision with which the middleware admitted a request.
func DecisionFrom(ctx context.Context) (Decision, bool) {
	d, ok := ctx.Value(decisionKey{}).(Decision)
	return d, ok
}

// PermitFrom returns the permit that the innermost middleware holds for a request. An [Outcome] reported
// on it also applies to the request's other permits.
func PermitFrom(ctx context.Context) (*Permit, bool) {
	p, ok := ctx.Value(permitKey{}).(*Permit)
	return p, ok
}

// Middleware limits a handler. describe says what each HTTP request is charged to. A denial is
// answered with 429, 402 (quota) or 503 (budget, overload), an invalid key or attribute with 400, and [ErrSetup] with 500.
//
// Rare cases of the middleware:
//
//   - A panic, or a body shorter than its Content-Length, is SettleFail. So is a permit.Stream that
//     ends before the handler returns, because it commits before Settle sees the status. To prevent
//     that, report an Outcome before you close the stream. A handler that hijacks the connection
//     has the status 101.
//   - The headers differ from the server's. RateLimit-Policy omits the window's length. After an
//     admission under a policy, the reset time (t in RateLimit, and the -Reset headers) is the time
//     to a full refill. For a cost that can never pass, it is 60 s.
func (c *Client) Middleware(describe func(*http.Request) Request, o MiddlewareOptions) func(http.Handler) http.Handler {
	if o.OnError == nil {
		o.OnError = c.logError
	}
	if o.Settle != nil {
		o.PermitTTL = cmp.Or(o.PermitTTL, defaultSettleTTL)
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if o.Skip != nil && o.Skip(r) {
				next.ServeHTTP(w, r)
			} else {
				o.serve(c, describe(r), next, w, r)
			}
		})
	}
}

// logError logs few errors, because in an outage every request has one.
func (c *Client) logError(r *http.Request, err error) {
	now, last := c.now(), c.logged.Load()
	if (last == nil || now.Sub(*last) >= 10*time.Second) && c.logged.CompareAndSwap(last, &now) {
		slog.WarnContext(r.Context(), "rate limit call failed", "error", err)
	}
}

// ByIP describes requests for [Client.Middleware] so that each address has a limit of its own. The
// key is name, a colon and the [IPKey] behind that many proxies.
func ByIP(name, limit string, proxies int) func(*http.Request) Request {
	return func(r *http.Request) Request { return Request{Key: name + ":" + IPKey(r, proxies), Limit: limit} }
}

func (o *MiddlewareOptions) serve(c *Client, request Request, next http.Handler, w http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	failsOpen := o.FailOpen && request.Fallback == nil
	if failsOpen {
		request.Fallback = AdmitAll
	}
	m := mode{hold: o.PermitTTL, headers: true, scoped: o.PermitTTL != 0, open: o.FailOpen}
	d, permit, err := c.enter(ctx, request, m)
	err = asSetupError(err)
	if permit != nil {
		defer c.settler.trackWork(permit.Hold, false)
	}
	if failsOpen && d.cause != nil && o.Settle == nil {
		if permit != nil {
			permit.end()
		}
		o.OnError(r, d.cause)
		next.ServeHTTP(w, r)
		return
	}
	if permit != nil {
		permit.served, permit.judged = true, o.Settle != nil
		if outer, ok := PermitFrom(ctx); ok {
			permit.outer = outer.Hold
		}
		// The handler stops if the permit is lost, but may go on after it has settled it.
		var stop context.CancelCauseFunc
		ctx, stop = context.WithCancelCause(context.WithValue(ctx, permitKey{}, permit))
		defer stop(nil)
		context.AfterFunc(permit.ctx, func() {
			if cause := context.Cause(permit.ctx); cause != context.Canceled {
				stop(cause)
			}
		})
	}
	var watched *watchedResponse
	if permit != nil && o.Settle != nil {
		watched = &watchedResponse{ResponseWriter: w, request: r.Context()}
		w = watched
		defer o.settle(permit.Hold, watched, r)
	} else if permit != nil {
		defer func() {
			ctx := context.WithoutCancel(ctx)
			err := permit.settle(ctx, permit.commitOf(nil, r.Context().Err() != nil))
			if invalid(err) {
				permit.settle(ctx, nil) // commits the estimate
			}
			if err != nil {
				o.OnError(r, err)
			}
		}()
	}
	if permit != nil {
		defer permit.failIfLost()
	}
	if d.Allowed {
		err = c.sleep(ctx, d.Delay)
	}
	if failure := cmp.Or(err, d.cause); failure != nil && !errors.Is(failure, context.Canceled) {
		o.OnError(r, failure)
	}
	switch {
	case m.failsOpen(ctx, err):
		next.ServeHTTP(w, r)
	case errors.Is(err, ErrSetup):
		o.refuse(w, r, http.StatusInternalServerError, problem{Code: "setup_error", Message: "the rate limit is set up wrongly"})
	case badInput(err):
		o.refuse(w, r, http.StatusBadRequest, problem{Code: "invalid_request", Message: "the request lacks a valid value for its rate limit"})
	case err != nil:
		o.refuse(w, r, http.StatusServiceUnavailable, problem{Code: "unavailable", Message: "the rate limit could not be checked", RetryAfter: 1})
	case d.Allowed:
		o.setHeaders(w.Header(), d, seconds(request.untilMore(d)))
		next.ServeHTTP(w, r.WithContext(context.WithValue(ctx, decisionKey{}, d)))
	default:
		o.deny(w, r, request.Policy, d)
	}
	if watched != nil {
		watched.returned = true
	}
}

func (c *Client) enter(ctx context.Context, r Request, m mode) (Decision, *Permit, error) {
	if err := checkSetup(&r, m.hold != 0); err != nil {
		c.calls.errors.Add(1)
		return Decision{}, nil, err
	}
	if m.hold == 0 {
		d, _, err := c.admit(ctx, r, m)
		c.calls.add(ctx, m, &d, err)
		return d, nil, err
	}
	permit, err := c.acquire(ctx, r, m, false)
	if denied, ok := errors.AsType[*DeniedError](err); ok {
		return denied.Decision, nil, nil
	} else if err != nil {
		return Decision{}, nil, err
	}
	return permit.Decision, permit, nil
}

func badInput(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return err == errTooLarge || err == errEmptyKey || ok && (strings.HasPrefix(e.Message, "attribute ") || strings.HasPrefix(e.Message, "key is too long"))
}

func (o *MiddlewareOptions) deny(w http.ResponseWriter, r *http.Request, policy string, d Decision) {
	status, p := http.StatusTooManyRequests, problem{Code: "rate_limit_exceeded", RetryAfter: max(1, seconds(d.RetryAfter))}
	switch d.Reason {
	case ReasonBanned:
		o.refuse(w, r, http.StatusForbidden, problem{Code: "banned", Message: "banned"})
		return
	case ReasonQuota:
		status, p.Code = http.StatusPaymentRequired, "quota_exceeded"
	case ReasonBudget:
		status, p.Code = http.StatusServiceUnavailable, "budget_exhausted"
	case ReasonOverload:
		status, p.Code = http.StatusServiceUnavailable, "overloaded"
	}
	if p.Message = fmt.Sprintf("limit exceeded; retry in %d s", p.RetryAfter); d.RetryAfter == Never {
		p.Message, p.RetryAfter = "the request is larger than the limit", 60 // clients should still back off
	}
	if !o.hides(d) {
		p.Policy, p.Scope = policy, d.Rule
	}
	o.setHeaders(w.Header(), d, p.RetryAfter)
	if d.headers == "none" {
		p.Message, p.RetryAfter = "limit exceeded", 0
	}
	o.refuse(w, r, status, p)
}

// hides reports whether the response must not reveal limits or rules.
func (o *MiddlewareOptions) hides(d Decision) bool {
	return o.RetryAfterOnly || d.headers != "" && d.headers != "all"
}

func (o *MiddlewareOptions) setHeaders(h http.Header, d Decision, reset int64) {
	if o.hides(d) || d.Limit < 0 {
		return
	}
	name := cmp.Or(d.Rule, "default")
	h.Set("RateLimit", fmt.Sprintf("%q;r=%d;t=%d", name, d.Remaining, reset))
	h.Set("RateLimit-Policy", fmt.Sprintf("%q;q=%d", name, d.Limit))
	for _, prefix := range []string{"RateLimit-", "X-RateLimit-"} {
		h.Set(prefix+"Limit", strconv.FormatInt(d.Limit, 10))
		h.Set(prefix+"Remaining", strconv.FormatInt(d.Remaining, 10))
		h.Set(prefix+"Reset", strconv.FormatInt(reset, 10))
	}
}

func seconds(d time.Duration) int64 { return int64((d + time.Second - 1) / time.Second) }

type problem struct {
	Code       string `json:"code"`
	Message    string `json:"message"`
	RetryAfter int64  `json:"retry_after,omitzero"`
	Policy     string `json:"policy,omitzero"`
	Scope      string `json:"scope,omitzero"`
}

func (o *MiddlewareOptions) refuse(w http.ResponseWriter, r *http.Request, status int, p problem) {
	w.Header().Set("Cache-Control", "no-store")
	if p.RetryAfter > 0 {
		w.Header().Set("Retry-After", strconv.FormatInt(p.RetryAfter, 10))
	}
	if o.OnRefusal != nil {
		own := &refusalWriter{ResponseWriter: w, status: status}
		o.OnRefusal(own, r, Refusal{Status: status, Message: p.Message, RetryAfter: time.Duration(p.RetryAfter) * time.Second})
		if own.begun {
			return
		}
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(map[string]any{"title": http.StatusText(status), "status": status, "detail": p.Message, "error": p})
}

// refusalWriter replaces status 200, so that a refusal does not pass for a success.
type refusalWriter struct {
	http.ResponseWriter
	status int
	begun  bool
}

func (w *refusalWriter) WriteHeader(status int) {
	if status == http.StatusOK {
		status = w.status
	}
	w.begun = true
	w.ResponseWriter.WriteHeader(status)
}

func (w *refusalWriter) Write(p []byte) (int, error) {
	if !w.begun {
		w.WriteHeader(w.status)
	}
	return w.ResponseWriter.Write(p)
}

// RemoteIP returns the caller's address, for an attribute of type ip. Behind n proxies that append
// to X-Forwarded-For it is the n-th entry from the right, which the caller cannot forge. Without
// such an entry it is the peer's address. For a plain key, use [IPKey].
func RemoteIP(r *http.Request, proxies int) netip.Addr {
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	if proxies > 0 && proxies <= len(hops) {
		return cmp.Or(parseIP(strings.TrimSpace(hops[len(hops)-proxies])), parseIP(r.RemoteAddr))
	}
	return parseIP(r.RemoteAddr)
}

// IPKey is [RemoteIP] as a key. It counts IPv6 by /64, because one caller controls all of that.
func IPKey(r *http.Request, proxies int) string {
	addr := RemoteIP(r, proxies)
	if addr.Is6() {
		return netip.PrefixFrom(addr, 64).Masked().String()
	}
	return addr.String()
}

func parseIP(text string) netip.Addr {
	withPort, _ := netip.ParseAddrPort(text)
	bare, _ := netip.ParseAddr(text)
	return cmp.Or(bare, withPort.Addr()).WithZone("").Unmap()
}
