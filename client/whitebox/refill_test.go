package client

import (
	"fmt"
	"testing"
	"time"

	"limitd/algo"
	"limitd/internal/api/rateheader"
	"limitd/internal/policy"
	"limitd/limiter"
)

func TestRefillIntervalMatchesTheServer(t *testing.T) {
	for _, algorithm := range []string{"", "gcra:", " Token : ", "leaky:", "fixed:", "sliding:", "LOG:"} {
		for _, count := range []string{"1/", "7 / ", "100r/", "3 requests PER ", "900\tper "} {
			for _, period := range []string{
				"s", "Sec", "minute", "5 mins", "1h30m", "1.5 hours", ".25s", "2 days 1 hr", "520w", "1wk", "ms", "20 msecs", "1m 1 millisecond",
			} {
				limit := algorithm + count + period
				if got, want := refillInterval(limit), must(algo.Parse(limit)).Interval; int64(got) != want {
					t.Errorf("%q: %d ns, want %d", limit, got, want)
				}
			}
		}
	}
	for _, limit := range []string{"", "0/1s", "5/", "5/1", "5/?", "concurrent:5"} {
		equal(t, refillInterval(limit), 0)
	}
}

func TestMiddlewareHeaderMatchesTheServer(t *testing.T) {
	r := newRig(t, Options{})
	r.sleep = r.pause
	for _, text := range []string{"3/1m", "7/1m", "token:2/1h,burst=5", "1000/1s", "fixed:3/1m", "sliding:3/1m", "log:3/1m"} {
		limit := must(algo.Parse(text))
		for i, wait := range []time.Duration{0, 0, 0, 0, 7300, 0, 21_000, 500, 0, 0, 0} {
			r.cluster.Advance(wait * time.Millisecond)
			q := Request{Key: text, Limit: text, Force: i > 7}
			if i%2 == 1 {
				q.Key, q.Limit, q.Limits = "", "", []Limit{{"wide", "5000/1w", 0}, {text, text, 0}}
			}
			twin := limiter.Chunk{Calls: []limiter.Call{{Op: limiter.Take, Key: []byte("twin " + text), Limit: limit, Cost: 1, Force: q.Force}}}
			r.cluster.Leader.Do(&twin)
			result, h, status := limiter.Result{Verdict: twin.Calls[0].Verdict, Interval: limit.Interval}, map[string]string{}, 429
			rateheader.Draft10.Write(&result, policy.AllHeaders, func(name, value string) { h[name] = value })
			if result.Allowed {
				status = 204
			}
			if got, want := visit(r.Client, q, MiddlewareOptions{}, served), fmt.Sprint(status, "|", h["Retry-After"], "|", h["RateLimit"]); got != want {
				t.Errorf("%s, call %d: got %s, want %s", text, i, got, want)
			}
		}
	}
	equal(t, visit(r.Client, Request{Key: "k", Limit: "concurrent:2"}, MiddlewareOptions{PermitTTL: time.Hour}, served), `204||"default";r=1;t=1`)
}

func TestMiddlewareHeaderFromMemory(t *testing.T) {
	c := newLeaseWorld(t, 1).client()
	for i := range 50 {
		equal(t, visit(c, leased("180/1h"), MiddlewareOptions{}, served), fmt.Sprintf(`204||"default";r=%d;t=20`, 179-i))
	}
	equal(t, c.LeaseStats().Allowed > 0, true)

	c.down.Store(true)
	q := Request{Key: "k", Limit: "1/1h", Fallback: NewLocalLimit(3, time.Minute)}
	for i := range 3 {
		equal(t, visit(c, q, MiddlewareOptions{}, served), fmt.Sprintf(`204||"default";r=%d;t=20`, 2-i))
	}
}
