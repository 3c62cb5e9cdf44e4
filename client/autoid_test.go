package client

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/client/internal/testserver"
)

// newCrowdedRig allows 100 IDs of an hour. The short life is 3 minutes, and the test calls look
// in place of the background refresh.
func newCrowdedRig(t *testing.T) (r *rig, look func()) {
	r = newRigWith(t, Options{}, testserver.Config{MaxIDs: 100, IDTTL: time.Hour})
	eventually(t, func() bool { return !r.refreshing.Swap(true) })
	return r, func() {
		is(t, r.cluster.Sweep(), nil)
		r.noteIDs(r.info(t.Context(), 0))
	}
}

func TestAutomaticIDsStayWithinTheLimit(t *testing.T) {
	r, look := newCrowdedRig(t)
	ctx, q := t.Context(), Request{Key: "k", Limit: "fixed:1000/52w"}
	refund := func(d Decision) error { return r.Refund(ctx, Request{Key: q.Key, Limit: q.Limit, ID: d.ID}) }
	var all []Decision
	for range 300 { // three times the limit, in 50 minutes
		look()
		all = append(all, must(r.Take(ctx, q)))
		r.cluster.Advance(10 * time.Second)
	}
	is(t, refund(all[0]), nil)
	is(t, refund(all[49]), nil)
	is(t, refund(all[283]), nil) // 170 s ago
	equal(t, refund(all[281]) != nil, true)

	look()
	named := must(r.Take(ctx, Request{Key: q.Key, Limit: q.Limit, ID: "mine"}))
	timed := must(r.Take(ctx, Request{Key: q.Key, Limit: q.Limit, IDTTL: time.Hour}))
	r.cluster.Advance(time.Minute)
	afterPause := must(r.Take(ctx, q))
	r.cluster.Advance(59*time.Minute - time.Second)
	for _, d := range []Decision{named, timed, afterPause} {
		is(t, refund(d), nil)
	}
}

// recording notes whether each charge has an IDTTL.
type recording struct {
	wholeAttempts
	short *[]bool
}

func (r recording) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if slices.Contains(cmd.Args(), "ID") || slices.Contains(cmd.Args(), "NEWID") {
			*r.short = append(*r.short, slices.Contains(cmd.Args(), "IDTTL"))
		}
		return next(ctx, cmd)
	}
}

func TestARetryWithAShortIDIsChargedOnce(t *testing.T) {
	r := newRigWith(t, Options{}, testserver.Config{MaxIDs: 100, IDTTL: time.Hour})
	for range 50 {
		must(r.Take(t.Context(), Request{Key: "other", Limit: "50/1h"}))
	}
	eventually(t, func() bool { // any call starts a refresh
		must(r.Peek(t.Context(), Request{Key: "other", Limit: "50/1h"}))
		return r.autoIDTTL() == 3*time.Minute
	})
	var short []bool
	r.nodes[0].pool.Load().AddHook(recording{short: &short})
	for _, q := range []Request{{Key: "k", Limit: "20/1h", Cost: 5}, {Policy: "search", Attrs: Attrs{"user": "ann"}}} {
		r.lose.Store(true)
		must(r.Take(t.Context(), q))
		r.expectLeft(q, 15)
	}
	equal(t, fmt.Sprint(short), "[true false true false]")
}

func TestIDsAreShortOnlyWhereThatIsSafe(t *testing.T) {
	c := must(New(Options{Addrs: []string{"127.0.0.1:0"}}))
	defer c.Close()
	c.now = func() time.Time { return time.Time{} }
	crowded := map[string]string{"feature_level": "3", "user_ids": "500", "max_ids": "1000", "id_ttl_ms": "60000", "max_hold_ms": "60000", "request_timeout_ms": "1000"}
	for change, want := range map[[2]string]time.Duration{
		{}: 7 * time.Second, {"request_timeout_ms", "20000"}: 45 * time.Second, {"request_timeout_ms", "30000"}: 0,
		{"user_ids", "499"}: 0, {"feature_level", "2"}: 0, {"max_hold_ms", "6999"}: 0, {"id_ttl_ms", "7000"}: 0,
	} {
		info := maps.Clone(crowded)
		info[change[0]] = change[1]
		if c.noteIDs(info); c.autoIDTTL() != want {
			t.Errorf("%v: %v, want %v", change, c.autoIDTTL(), want)
		}
	}
	c.noteIDs(crowded)
	c.noteIDs(map[string]string{"feature_level": "3"}) // a node of 0.2.0
	equal(t, c.autoIDTTL(), 0)
}

func TestWaitReturnsARecordedDenial(t *testing.T) {
	r, ctx := newRig(t, Options{}), t.Context()
	must(r.do(ctx, false, "RL.POLICY", "SET", `
		policy.spent.rule = { name = "r", by = "user", limits = "10/10h", charge = "always" }
		policy.plain.rule = { name = "r", by = "user", limits = "10/10h" }`))
	for user, wait := range map[string]func(Request) error{
		"wait":    func(q Request) error { return r.Wait(ctx, q) },
		"own ID":  func(q Request) error { q.ID = q.Policy; return r.Wait(ctx, q) },
		"reserve": func(q Request) error { q.MaxWait = 24 * time.Hour; return errorOf(r.Reserve(ctx, q, time.Minute)) },
	} {
		q := Request{Policy: "spent", Attrs: Attrs{"user": user}, Cost: 6}
		must(r.Take(ctx, q))
		began := r.elapsed()
		denial(t, wait(q))
		equal(t, r.elapsed()-began < time.Second, true)
		equal(t, must(r.Peek(ctx, q)).ResetAfter.Round(time.Minute), 12*time.Hour)
	}
	q, began := Request{Policy: "plain", Attrs: Attrs{"user": "ann"}, Cost: 6}, r.elapsed()
	must(r.Take(ctx, q))
	is(t, r.Wait(ctx, q), nil)
	equal(t, (r.elapsed() - began).Round(time.Minute), 2*time.Hour)
}
