package client

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAMalformedReplyIsAnError(t *testing.T) {
	for _, reply := range []any{nil, "OK", []any{int64(1)}} {
		for _, command := range []string{"RL.TAKE", "RL.TAKEALL", "RL.CHECK"} {
			equal(t, errorOf(parseDecision(command, reply)) != nil, true)
		}
	}
}

func TestCommonMistakesAreNamed(t *testing.T) {
	web := httptest.NewServer(nil)
	defer web.Close()
	c, err := New(Options{Addrs: []string{web.Listener.Addr().String()}, Timeout: time.Minute, AttemptTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for want, r := range map[string]Request{
		"speaks HTTP":  {Key: "k", Limit: "1/1s"},
		"key is empty": {Limit: "1/1s"},
	} {
		if _, err := c.Take(t.Context(), r); err == nil || !strings.Contains(err.Error(), want) || errors.Is(err, ErrUnavailable) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestWait(t *testing.T) {
	r, ctx := newRig(t, Options{}), t.Context()
	for range 4 {
		is(t, r.Wait(ctx, Request{Key: "k", Limit: "leaky:1/1s,queue=5"}), nil)
	}
	equal(t, r.elapsed(), 3*time.Second)
	q := Request{Key: "k", Limit: "1/1h"}
	is(t, errors.Join(r.Wait(ctx, q), r.Wait(ctx, q)), nil)
	equal(t, r.elapsed().Truncate(time.Second), time.Hour+3*time.Second)
	short, cancel := context.WithTimeout(ctx, time.Minute)
	equal(t, denial(t, r.Wait(short, q)).RetryAfter, time.Hour)
	cancel()
	is(t, r.Wait(short, q), context.Canceled)
	q.Cost = 2
	equal(t, denial(t, r.Wait(ctx, q)).RetryAfter, Never)
}

func TestFallback(t *testing.T) {
	r, ctx := newRig(t, Options{}), t.Context()
	c, q := r.impatient(), Request{Key: "k", Limit: "1000000/1s"}
	r.cluster.Down.Store(true)
	is(t, errorOf(c.Take(ctx, q)), ErrUnavailable)
	q.Fallback = NewLocalLimit(2, time.Minute)
	equal(t, must(c.Take(ctx, q)).Reason, ReasonFallback)
	eventually(t, func() bool { return c.down(&q) })
	is(t, must(c.Acquire(ctx, q, time.Second)).Commit(ctx), nil)
	equal(t, must(c.Take(ctx, q)).RetryAfter, 30*time.Second)
	r.cluster.Advance(30 * time.Second)
	equal(t, must(c.Take(ctx, q)).Allowed, true)
	r.cluster.Down.Store(false)
	eventually(t, func() bool { return must(c.Take(ctx, q)).Reason == ReasonOK })
}

func TestALongOutageFailsCallsAtOnce(t *testing.T) {
	r, ctx := newRig(t, Options{}), t.Context()
	q := Request{Key: "k", Limit: "1000000/1s"}
	r.cluster.Down.Store(true)
	r.watch(&q, time.Now().Add(-time.Hour))
	eventually(t, r.nodes[0].responds.Load)
	err := errorOf(r.Take(ctx, q))
	is(t, err, ErrUnavailable)
	equal(t, errors.Is(err, context.DeadlineExceeded), false)
	r.cluster.Down.Store(false)
	eventually(t, func() bool { return !r.down(&q) })

	// A node that responds is still asked, because it may be able to decide.
	r.outage.Store(new(outage))
	r.outage.Load().lasted.Store(int64(time.Hour))
	r.nodes[0].responds.Store(true)
	equal(t, must(r.Take(ctx, q)).Reason, ReasonOK)
}

func TestLocalLimitIsBounded(t *testing.T) {
	l, now, allowed := NewLocalLimit(1, time.Minute), time.Now(), 0
	for i := range maxLocalKeys + 50 {
		if l.decide(&Request{FallbackKey: fmt.Sprint(i)}, now, false).Allowed {
			allowed++
		}
	}
	equal(t, allowed, maxLocalKeys+1)
	equal(t, l.decide(&Request{FallbackKey: "0"}, now, false).Allowed, false)
	l.decide(&Request{}, now.Add(time.Minute), false)
	equal(t, len(l.buckets), 1)
}

func TestShuffleShard(t *testing.T) {
	// From Python's hashlib, following the documented definition.
	equal(t, fmt.Sprint(ShuffleShard("acme", 1000, 3)), "[76 314 779]")
	pairs := map[[2]int]int{}
	for i := range 28 * 400 {
		pools := ShuffleShard(fmt.Sprint(i), 8, 2)
		pairs[[2]int(pools)]++
		for _, p := range ShuffleShard(fmt.Sprint(i), 9, 2) {
			equal(t, p == 8 || slices.Contains(pools, p), true)
		}
	}
	equal(t, len(pairs), 28)
	for pair, n := range pairs {
		if n < 320 || n > 480 {
			t.Errorf("%d tenants have %v", n, pair)
		}
	}
}
