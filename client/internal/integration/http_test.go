package integration

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"limitd/algo"
	"limitd/client"
	"limitd/internal/api/rateheader"
	"limitd/internal/policy"
	"limitd/limiter"
)

func TestMiddlewarePermits(t *testing.T) {
	r, q, o := newRig(t, client.Options{}), client.Request{Key: "k", Limit: "concurrent:1"}, client.MiddlewareOptions{PermitTTL: time.Hour, RetryAfterOnly: true}
	func() {
		defer func() { equal(t, recover(), "crash") }()
		visit(r.Client, q, o, func(http.ResponseWriter, *http.Request) {
			equal(t, visit(r.Client, q, o, served)[:3], "429")
			panic("crash")
		})
	}()
	equal(t, visit(r.Client, q, o, served), "204||")

	q = client.Request{Policy: "login", Attrs: client.Attrs{"user": "ann", "ip": "::1"}}
	for i := range int64(5) {
		visit(r.Client, q, o, func(_ http.ResponseWriter, r *http.Request) {
			d, _ := client.DecisionFrom(r.Context())
			equal(t, d.Remaining, 4-i)
			permit, _ := client.PermitFrom(r.Context())
			is(t, permit.Commit(r.Context(), client.Outcome(false)), nil)
			is(t, r.Context().Err(), nil) // the handler can go on
		})
	}
	equal(t, visit(r.Client, q, o, served), "429|1800|")
}

func TestMiddlewareHeaderMatchesTheServer(t *testing.T) {
	r := newRig(t, client.Options{})
	for _, text := range []string{"3/1m", "7/1m", "token:2/1h,burst=5", "1000/1s", "fixed:3/1m", "sliding:3/1m", "log:3/1m"} {
		limit := must(algo.Parse(text))
		for i, wait := range []time.Duration{0, 0, 0, 0, 7300, 0, 21_000, 500, 0, 0, 0} {
			r.cluster.Advance(wait * time.Millisecond)
			q := client.Request{Key: text, Limit: text, Force: i > 7}
			if i%2 == 1 {
				q.Key, q.Limit, q.Limits = "", "", []client.Limit{{Key: "wide", Limit: "5000/1w"}, {Key: text, Limit: text}}
			}
			twin := limiter.Chunk{Calls: []limiter.Call{{Op: limiter.Take, Key: []byte("twin " + text), Limit: limit, Cost: 1, Force: q.Force}}}
			r.cluster.Leader.Do(&twin)
			result, h, status := limiter.Result{Verdict: twin.Calls[0].Verdict, Interval: limit.Interval}, map[string]string{}, 429
			rateheader.Draft10.Write(&result, policy.AllHeaders, func(name, value string) { h[name] = value })
			if result.Allowed {
				status = 204
			}
			if got, want := visit(r.Client, q, client.MiddlewareOptions{}, served), fmt.Sprint(status, "|", h["Retry-After"], "|", h["RateLimit"]); got != want {
				t.Errorf("%s, call %d: got %s, want %s", text, i, got, want)
			}
		}
	}
	equal(t, visit(r.Client, client.Request{Key: "k", Limit: "concurrent:2"}, client.MiddlewareOptions{PermitTTL: time.Hour}, served), `204||"default";r=1;t=1`)
}
