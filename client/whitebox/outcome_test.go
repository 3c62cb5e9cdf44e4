package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

// Each handler runs in a real server, whose function says that any status is free.
func TestSettleSeesHowAResponseEnds(t *testing.T) {
	for name, tc := range map[string]struct {
		handler http.HandlerFunc
		status  int // that the function gets; 0: it is not asked, and the call is charged
	}{
		"nothing":           {func(http.ResponseWriter, *http.Request) {}, 200},
		"hints":             {func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(103); w.WriteHeader(422) }, 422},
		"panic":             {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, 0},
		"panic after a 204": {func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(204); panic(http.ErrAbortHandler) }, 0},
		"panic after a body": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "4")
			io.WriteString(w, "body")
			panic(http.ErrAbortHandler)
		}, 0},
		"short body": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "5")
			io.WriteString(w, "body")
		}, 0},
		"missing body": {func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "5") }, 0},
		"HEAD":         {func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "5") }, 200},
		"not modified": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "5")
			w.WriteHeader(304)
		}, 304},
		"panic in a body": {func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, "body")
			panic(http.ErrAbortHandler)
		}, 0},
		"deadline": {func(w http.ResponseWriter, _ *http.Request) {
			is(t, http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Hour)), nil)
		}, 200},
		"hijack": {func(w http.ResponseWriter, _ *http.Request) {
			conn, _, err := w.(http.Hijacker).Hijack()
			is(t, err, nil)
			conn.Close()
		}, 101},
		"hang-up in a stream": {func(w http.ResponseWriter, r *http.Request) {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}, 0},
		"hang-up in a body": {func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", "5")
			io.WriteString(w, "body")
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}, 0},
		"hang-up after the end": {func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", "4")
			io.WriteString(w, "body")
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}, 200},
	} {
		t.Run(name, func(t *testing.T) {
			r, q, asked := newRig(t, Options{}), Request{Policy: "login", Attrs: Attrs{"user": "ann", "ip": "::1"}}, 0
			r.sleep = r.pause
			server := httptest.NewServer(r.Middleware(func(*http.Request) Request { return q }, MiddlewareOptions{
				Settle: func(status int) Settlement { asked = status; return SettleFree },
			})(tc.handler))
			fetch := server.Client().Get
			if name == "HEAD" {
				fetch = server.Client().Head
			}
			if res, err := fetch(server.URL); err == nil {
				res.Body.Close()
			}
			server.Close()
			eventually(t, func() bool {
				r.settler.mu.Lock()
				defer r.settler.mu.Unlock()
				return len(r.settler.working) == 0
			})
			equal(t, asked, tc.status)
			equal(t, must(r.Reserve(t.Context(), q, time.Minute)).Remaining == 3, tc.status == 0)
		})
	}
}

func TestAnEarlyCommitFailsUnlessItHasAnOutcome(t *testing.T) {
	r := newRig(t, Options{})
	r.sleep = r.pause
	for left, options := range map[int64][]CommitOption{3: {Cost(1)}, 4: {Outcome(true)}} {
		q := Request{Policy: "login", Attrs: Attrs{"user": fmt.Sprint(left), "ip": "::1"}}
		o := MiddlewareOptions{Settle: func(int) Settlement { return SettleFail }}
		r.Middleware(func(*http.Request) Request { return q }, o)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			permit, _ := PermitFrom(r.Context())
			is(t, permit.Commit(r.Context(), options...), nil)
			w.WriteHeader(http.StatusUnauthorized)
		})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
		equal(t, must(r.Reserve(t.Context(), q, time.Minute)).Remaining, left)
	}
}

// Each handler runs inside the middleware of a login, whose function says that any status is free.
func TestAHandlersOwnCommit(t *testing.T) {
	for name, tc := range map[string]struct {
		work     func(*Permit)
		failures int64
	}{
		"refused":      {func(p *Permit) { p.Commit(p.Context(), Cost(-1), Outcome(true)) }, 1},
		"repeated":     {func(p *Permit) { p.Commit(p.Context(), Outcome(true)); p.Commit(p.Context()) }, 0},
		"late success": {func(p *Permit) { p.Commit(p.Context()); p.Report(Outcome(true)) }, 1},
		"corrected": {func(p *Permit) {
			equal(t, invalid(p.Commit(p.Context(), Cost(-1))), true)
			p.Commit(p.Context(), Outcome(true))
		}, 0},
		"stream that fails at once": {func(p *Permit) {
			body := p.Stream(io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF)))
			io.ReadAll(body)
			body.Close()
		}, 1},
		"after a cancel":      {func(p *Permit) { p.Cancel(p.Context()); p.Commit(p.Context()) }, 0},
		"reported, then bare": {func(p *Permit) { p.Report(Outcome(true)); p.Commit(p.Context()) }, 0},
	} {
		for _, nested := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", nested: ", nested), func(t *testing.T) {
				r, login := newRig(t, Options{}), Request{Policy: "login", Attrs: Attrs{"user": "ann", "ip": "::1"}}
				r.sleep = r.pause
				var handler http.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					permit, _ := PermitFrom(r.Context())
					tc.work(permit)
				})
				o := MiddlewareOptions{Settle: func(int) Settlement { return SettleFree }, OnError: func(*http.Request, error) {}}
				if nested {
					handler = r.Middleware(func(*http.Request) Request { return Request{Key: "k", Limit: "log:100/1h"} }, o)(handler)
				}
				handler = r.Middleware(func(*http.Request) Request { return login }, o)(handler)
				handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
				equal(t, must(r.Reserve(t.Context(), login, time.Minute)).Remaining, 4-tc.failures)
			})
		}
	}
}

func TestTheMiddlewareCommitsAStreamThatFailsAtOnce(t *testing.T) {
	r, q := newRig(t, Options{}), Request{Key: "k", Limit: "log:100/1h"}
	r.sleep = r.pause
	visit(r.Client, q, MiddlewareOptions{PermitTTL: time.Minute}, func(_ http.ResponseWriter, r *http.Request) {
		permit, _ := PermitFrom(r.Context())
		body := permit.Stream(io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF)))
		io.ReadAll(body)
		body.Close()
	})
	equal(t, must(r.Take(t.Context(), q)).Remaining, 98)
}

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

// The login is the outer middleware, and both functions say that any status is free.
func TestAnOutcomeReachesAllHoldsOfARequest(t *testing.T) {
	for name, tc := range map[string]struct {
		work    func(*Permit)
		charged int64 // by the inner one
	}{
		"outcome, cost": {func(p *Permit) { p.Report(Outcome(false)); p.Report(Cost(7)) }, 7},
		"cost, outcome": {func(p *Permit) { p.Report(Cost(7)); p.Report(Outcome(false)) }, 7},
		"commit":        {func(p *Permit) { p.Commit(p.Context(), Cost(7), Outcome(false)) }, 7},
		"bare commit":   {func(p *Permit) { p.Commit(p.Context(), Cost(7)) }, 7},
		"invalid":       {func(p *Permit) { p.Report(Cost(-1)) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r, plain := newRig(t, Options{}), Request{Key: "k", Limit: "log:100/1h"}
			login := Request{Policy: "login", Attrs: Attrs{"user": "ann", "ip": "::1"}}
			r.sleep = r.pause
			var handler http.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				permit, _ := PermitFrom(r.Context())
				tc.work(permit)
			})
			for _, q := range []Request{plain, login} {
				o := MiddlewareOptions{Settle: func(int) Settlement { return SettleFree }, OnError: func(*http.Request, error) {}}
				handler = r.Middleware(func(*http.Request) Request { return q }, o)(handler)
			}
			handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
			equal(t, must(r.Reserve(t.Context(), login, time.Minute)).Remaining, 3)
			equal(t, must(r.Take(t.Context(), plain)).Remaining, 99-tc.charged)
		})
	}
}

// The loss ends the handler's context, so its implicit 200 says nothing about the outcome.
func TestALostHoldIsNoSuccess(t *testing.T) {
	for _, nested := range []bool{false, true} {
		t.Run(fmt.Sprint("nested=", nested), func(t *testing.T) {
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
			ttl := 3 * time.Second
			if nested {
				handler = r.Middleware(ByIP("slots", "concurrent:1", 0), MiddlewareOptions{PermitTTL: ttl})(handler)
				ttl = time.Hour
			}
			r.Middleware(func(*http.Request) Request { return q }, MiddlewareOptions{
				PermitTTL: ttl, Settle: func(int) Settlement { return SettleOK },
			})(handler).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", "/", nil))
			r.expectLeft(q, 2)
		})
	}
}
