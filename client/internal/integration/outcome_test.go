package integration

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"limitd/client"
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
			r, q, asked := newRig(t, client.Options{}), client.Request{Policy: "login", Attrs: client.Attrs{"user": "ann", "ip": "::1"}}, 0
			limited := r.Middleware(func(*http.Request) client.Request { return q }, client.MiddlewareOptions{
				Settle: func(status int) client.Settlement { asked = status; return client.SettleFree },
			})(tc.handler)
			var returned atomic.Bool // Close does not wait for a handler that has hijacked its connection
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				defer returned.Store(true)
				limited.ServeHTTP(w, req)
			}))
			fetch := server.Client().Get
			if name == "HEAD" {
				fetch = server.Client().Head
			}
			if res, err := fetch(server.URL); err == nil {
				res.Body.Close()
			}
			server.Close()
			eventually(t, returned.Load)
			equal(t, asked, tc.status)
			equal(t, must(r.Reserve(t.Context(), q, time.Minute)).Remaining == 3, tc.status == 0)
		})
	}
}

func TestAnEarlyCommitFailsUnlessItHasAnOutcome(t *testing.T) {
	r := newRig(t, client.Options{})
	for left, options := range map[int64][]client.CommitOption{3: {client.Cost(1)}, 4: {client.Outcome(true)}} {
		q := client.Request{Policy: "login", Attrs: client.Attrs{"user": fmt.Sprint(left), "ip": "::1"}}
		o := client.MiddlewareOptions{Settle: func(int) client.Settlement { return client.SettleFail }}
		r.Middleware(func(*http.Request) client.Request { return q }, o)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			permit, _ := client.PermitFrom(r.Context())
			is(t, permit.Commit(r.Context(), options...), nil)
			w.WriteHeader(http.StatusUnauthorized)
		})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
		equal(t, must(r.Reserve(t.Context(), q, time.Minute)).Remaining, left)
	}
}

// Each handler runs inside the middleware of a login, whose function says that any status is free.
func TestAHandlersOwnCommit(t *testing.T) {
	for name, tc := range map[string]struct {
		work     func(*client.Permit)
		failures int64
	}{
		"refused":      {func(p *client.Permit) { p.Commit(p.Context(), client.Cost(-1), client.Outcome(true)) }, 1},
		"repeated":     {func(p *client.Permit) { p.Commit(p.Context(), client.Outcome(true)); p.Commit(p.Context()) }, 0},
		"late success": {func(p *client.Permit) { p.Commit(p.Context()); p.Report(client.Outcome(true)) }, 1},
		"corrected": {func(p *client.Permit) {
			refusal, ok := errors.AsType[*client.Error](p.Commit(p.Context(), client.Cost(-1)))
			equal(t, ok && refusal.Code == "ERR" && !strings.HasPrefix(refusal.Message, "unknown hold"), true)
			p.Commit(p.Context(), client.Outcome(true))
		}, 0},
		"stream that fails at once": {func(p *client.Permit) {
			body := p.Stream(io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF)))
			io.ReadAll(body)
			body.Close()
		}, 1},
		"after a cancel":      {func(p *client.Permit) { p.Cancel(p.Context()); p.Commit(p.Context()) }, 0},
		"reported, then bare": {func(p *client.Permit) { p.Report(client.Outcome(true)); p.Commit(p.Context()) }, 0},
	} {
		for _, nested := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", nested: ", nested), func(t *testing.T) {
				r, login := newRig(t, client.Options{}), client.Request{Policy: "login", Attrs: client.Attrs{"user": "ann", "ip": "::1"}}
				var handler http.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					permit, _ := client.PermitFrom(r.Context())
					tc.work(permit)
				})
				o := client.MiddlewareOptions{Settle: func(int) client.Settlement { return client.SettleFree }, OnError: func(*http.Request, error) {}}
				if nested {
					handler = r.Middleware(func(*http.Request) client.Request { return client.Request{Key: "k", Limit: "log:100/1h"} }, o)(handler)
				}
				handler = r.Middleware(func(*http.Request) client.Request { return login }, o)(handler)
				handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
				equal(t, must(r.Reserve(t.Context(), login, time.Minute)).Remaining, 4-tc.failures)
			})
		}
	}
}

func TestTheMiddlewareCommitsAStreamThatFailsAtOnce(t *testing.T) {
	r, q := newRig(t, client.Options{}), client.Request{Key: "k", Limit: "log:100/1h"}
	visit(r.Client, q, client.MiddlewareOptions{PermitTTL: time.Minute}, func(_ http.ResponseWriter, r *http.Request) {
		permit, _ := client.PermitFrom(r.Context())
		body := permit.Stream(io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF)))
		io.ReadAll(body)
		body.Close()
	})
	equal(t, must(r.Take(t.Context(), q)).Remaining, 98)
}

// The login is the outer middleware, and both functions say that any status is free.
func TestAnOutcomeReachesAllHoldsOfARequest(t *testing.T) {
	for name, tc := range map[string]struct {
		work    func(*client.Permit)
		charged int64 // by the inner one
	}{
		"outcome, cost": {func(p *client.Permit) { p.Report(client.Outcome(false)); p.Report(client.Cost(7)) }, 7},
		"cost, outcome": {func(p *client.Permit) { p.Report(client.Cost(7)); p.Report(client.Outcome(false)) }, 7},
		"commit":        {func(p *client.Permit) { p.Commit(p.Context(), client.Cost(7), client.Outcome(false)) }, 7},
		"bare commit":   {func(p *client.Permit) { p.Commit(p.Context(), client.Cost(7)) }, 7},
		"invalid":       {func(p *client.Permit) { p.Report(client.Cost(-1)) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r, plain := newRig(t, client.Options{}), client.Request{Key: "k", Limit: "log:100/1h"}
			login := client.Request{Policy: "login", Attrs: client.Attrs{"user": "ann", "ip": "::1"}}
			var handler http.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				permit, _ := client.PermitFrom(r.Context())
				tc.work(permit)
			})
			for _, q := range []client.Request{plain, login} {
				o := client.MiddlewareOptions{Settle: func(int) client.Settlement { return client.SettleFree }, OnError: func(*http.Request, error) {}}
				handler = r.Middleware(func(*http.Request) client.Request { return q }, o)(handler)
			}
			handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
			equal(t, must(r.Reserve(t.Context(), login, time.Minute)).Remaining, 3)
			equal(t, must(r.Take(t.Context(), plain)).Remaining, 99-tc.charged)
		})
	}
}
