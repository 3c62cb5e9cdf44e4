package client

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// visit returns the status, Retry-After and RateLimit of one request through the middleware.
func visit(c *Client, q Request, o MiddlewareOptions, handler http.HandlerFunc) string {
	w := httptest.NewRecorder()
	o.OnError = func(*http.Request, error) {}
	c.Middleware(func(*http.Request) Request { return q }, o)(handler).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	return fmt.Sprint(w.Code, "|", w.Header().Get("Retry-After"), "|", w.Header().Get("RateLimit"))
}

func served(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }

func TestMiddleware(t *testing.T) {
	r, q, open := newRig(t, Options{}), Request{Key: "k", Limit: "1/1500ms"}, MiddlewareOptions{FailOpen: true}
	equal(t, visit(r.Client, q, open, served), `204||"default";r=0;t=2`)
	equal(t, visit(r.Client, q, open, served), `429|2|"default";r=0;t=2`)
	equal(t, visit(r.Client, q, MiddlewareOptions{RetryAfterOnly: true}, served), "429|2|")
	equal(t, visit(r.Client, q, MiddlewareOptions{Skip: func(*http.Request) bool { return true }}, served), "204||")
	for _, ip := range []string{"", "nonsense", strings.Repeat("x", 5000), strings.Repeat("x", 1<<20)} {
		equal(t, visit(r.Client, Request{Policy: "search", Attrs: Attrs{"ip": ip}}, open, served), "400||")
	}
	equal(t, visit(r.Client, Request{Key: strings.Repeat("x", 20_000), Limit: "1/1s"}, open, served), "400||")
	equal(t, visit(r.Client, Request{Policy: "absent"}, open, served), "503|1|")
	for reason, status := range map[string]string{"quota": "402", "budget": "503", "overload": "503"} {
		must(r.do(t.Context(), false, "RL.POLICY", "SET", "[[policy.p.rule]]\nname='r'\nlimits='0/1m'\nreason='"+reason+"'"))
		equal(t, visit(r.Client, Request{Policy: "p"}, open, served), status+`|60|"r";r=0;t=60`)
	}
	r.cluster.Down.Store(true)
	equal(t, visit(r.impatient(), q, open, served), "204||")
	equal(t, visit(r.impatient(), q, MiddlewareOptions{}, served), "503|1|")
}

func TestIPKey(t *testing.T) {
	r := &http.Request{RemoteAddr: "[::ffff:192.0.2.1]:80", Header: http.Header{"X-Forwarded-For": {"forged, 2001:db8::7", "203.0.113.9:443"}}}
	for proxies, want := range []string{"192.0.2.1", "203.0.113.9", "2001:db8::/64", "192.0.2.1", "192.0.2.1"} {
		equal(t, IPKey(r, proxies), want)
		equal(t, ByIP("api", "5/min", proxies)(r).Key, "api:"+want)
	}
}

func TestTransport(t *testing.T) {
	for name, tc := range map[string]struct {
		method     string
		status     int
		retryAfter string
		tries      int64
	}{
		"served": {"POST", 200, "", 1}, "seconds": {"POST", 429, "30", 5}, "date": {"POST", 429, "Mon, 01 Jan 2001 00:00:30 GMT", 5},
		"too long": {"POST", 429, "99999999999999999999", 1}, "idempotent": {"PUT", 503, "30", 5}, "unsafe": {"POST", 503, "30", 1},
		"stream": {"POST", 429, "30", 1},
	} {
		t.Run(name, func(t *testing.T) {
			r, q := newRig(t, Options{}), Request{Key: "k", Limit: "log:10/1h", ID: "ignored"}
			must(r.Take(t.Context(), Request{Key: q.Key, Limit: q.Limit, Cost: 10}))
			var tries atomic.Int64
			provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
				equal(t, string(must(io.ReadAll(in.Body))), "body")
				equal(t, r.elapsed() >= time.Hour+time.Duration(tries.Add(1)-1)*30*time.Second, true)
				w.Header().Set("Date", "Mon, 01 Jan 2001 00:00:00 GMT")
				w.Header().Set("Retry-After", tc.retryAfter)
				w.WriteHeader(tc.status)
			}))
			defer provider.Close()
			out := must(http.NewRequest(tc.method, provider.URL, strings.NewReader("body")))
			if name == "stream" {
				out.GetBody = nil
			}
			res := must((&Transport{Client: r.Client, Base: provider.Client().Transport, Describe: func(*http.Request) Request { return q }}).RoundTrip(out))
			res.Body.Close()
			equal(t, res.StatusCode, tc.status)
			equal(t, tries.Load(), tc.tries)
			r.expectLeft(q, 10-tc.tries)
		})
	}
}

func TestBackoff(t *testing.T) {
	for n, spread := range map[int]time.Duration{-1: time.Second, 0: time.Second, 3: 8 * time.Second, 99: time.Minute} {
		low, high := forever, time.Duration(0)
		for range 500 {
			jitter := Backoff(n, time.Hour) - time.Hour
			low, high = min(low, jitter), max(high, jitter)
		}
		if low < 0 || high >= spread || high-low < spread/2 {
			t.Errorf("try %d: jitter from %v to %v", n, low, high)
		}
	}
}
