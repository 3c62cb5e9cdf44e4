package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestSettleReportsItsFaults(t *testing.T) {
	r, login := newRig(t, Options{}), Request{Policy: "login", Attrs: Attrs{"user": "ann", "ip": "::1"}}
	r.sleep = r.pause
	run := func(c *Client, q Request, settle func(int) Settlement, handler http.HandlerFunc) (status int, reported error) {
		w := httptest.NewRecorder()
		o := MiddlewareOptions{Settle: settle, FailOpen: true, OnError: func(_ *http.Request, err error) { reported = err }}
		c.Middleware(func(*http.Request) Request { return q }, o)(handler).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		return w.Code, reported
	}
	for want, settle := range map[string]func(int) Settlement{
		"204 limitd: Settle(204) returned \"\"":           func(int) Settlement { return "" },
		"204 limitd: Settle(204) panicked":                func(int) Settlement { panic("crash") },
		"add MiddlewareOptions.Settle: limitd: ERR rule ": nil,
	} {
		if got := fmt.Sprintln(run(r.Client, login, settle, served)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}

	r.cluster.Down.Store(true)
	status, err := run(r.impatient(), Request{Key: "k", Limit: " Concurrent:1"}, nil, served)
	equal(t, status, 500)
	is(t, err, ErrSetup)
	c := r.impatient()
	status, err = run(c, login, func(int) Settlement { return SettleOK }, func(_ http.ResponseWriter, r *http.Request) {
		permit, _ := PermitFrom(r.Context())
		is(t, permit.Report(Outcome(false)), nil)
	})
	equal(t, status, 200)
	is(t, err, ErrUnavailable)
	equal(t, c.Stats(), Stats{Fallbacks: 1})
}

func TestStatsLeaveOutCancelledCalls(t *testing.T) {
	r, q := newRig(t, Options{}), Request{Key: "k", Limit: "1/1s"}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	is(t, errors.Join(errorOf(r.Take(ctx, q)), errorOf(r.Reserve(ctx, q, time.Minute))), context.Canceled)
	must(r.Take(t.Context(), q))
	r.sleep = func(context.Context, time.Duration) error { r.cluster.Advance(time.Second); return nil }
	r.opts.DisableAutoID = true // so that it asks twice
	is(t, r.Wait(t.Context(), q), nil)
	equal(t, r.Stats(), Stats{Allowed: 2})
}

// The loss ends the handler's context, so its implicit 200 says nothing about the outcome.
func TestALostHoldIsNoSuccess(t *testing.T) {
	for _, kind := range []string{"with Settle", "without Settle", "nested"} {
		t.Run(kind, func(t *testing.T) {
			r, q := newRig(t, Options{}), Request{Policy: "guess", Attrs: Attrs{"user": "ann"}}
			must(r.do(t.Context(), false, "RL.POLICY", "SET",
				`policy.guess.rule = [{ name = "r", by = "user", limits = "log:3/1h", charge = "failure", reset_on_success = true }]`))
			running := make(chan struct{})
			r.sleep = func(ctx context.Context, d time.Duration) error {
				if d != time.Second { // any but the renewal of the hold that is to be lost
					return r.pause(ctx, d)
				}
				<-running
				r.cluster.Advance(4 * time.Second)
				return nil
			}
			var handler http.Handler = http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
				close(running)
				<-req.Context().Done()
			})
			o := MiddlewareOptions{PermitTTL: 3 * time.Second, Settle: func(int) Settlement { return SettleOK }}
			switch kind {
			case "without Settle":
				o.Settle = nil
			case "nested":
				handler = r.Middleware(ByIP("slots", "concurrent:1", 0), MiddlewareOptions{PermitTTL: o.PermitTTL})(handler)
				o.PermitTTL = time.Hour
			}
			r.Middleware(func(*http.Request) Request { return q }, o)(handler).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", "/", nil))
			r.expectLeft(q, 2)
		})
	}
}
