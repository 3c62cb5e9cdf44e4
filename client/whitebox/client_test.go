package client

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/internal/testutil/testnode"
	"limitd/resp"
)

func TestTypedCalls(t *testing.T) {
	r, ctx := newRig(t, Options{}), t.Context()
	q := Request{Key: "k", Limit: "log:5/1m", Cost: 3, IDTTL: time.Hour}
	first := must(r.Take(ctx, q))
	d := must(r.Take(ctx, q))
	equal(t, fmt.Sprint(first.Allowed, d.Allowed, d.Limit, d.Remaining, d.RetryAfter, d.ResetAfter), "true false 5 2 1m0s 1m0s")
	d = must(r.Take(ctx, Request{Limits: []Limit{{"a", "2/1m", 0}, {q.Key, q.Limit, 3}}}))
	equal(t, fmt.Sprint(d.Allowed, d.Index, d.Remaining), "false 1 2")
	is(t, r.Refund(ctx, Request{Key: q.Key, Limit: q.Limit, Cost: 2, ID: first.ID}), nil)
	d = must(r.Take(ctx, Request{Limits: []Limit{{"a", "9/1m", 0}, {q.Key, q.Limit, 3}}}))
	equal(t, fmt.Sprint(d.Allowed, d.Index, d.Remaining), "true 1 1")
	q.Force = true
	equal(t, must(r.Take(ctx, q)).Allowed, true)
	is(t, r.Reset(ctx, Request{Key: "k"}), nil)
	r.expectLeft(q, 5)

	q = Request{Policy: "search", Attrs: Attrs{"user": "a=b c"}}
	equal(t, must(r.Take(ctx, q)).Rule, "user")
	r.expectLeft(q, 15)
	is(t, r.Reset(ctx, q), nil)
	r.expectLeft(q, 20)
	equal(t, fmt.Sprint(must(r.Take(ctx, Request{Policy: "bots", Attrs: Attrs{"ip": "::1", "suspicion": "medium"}})).Flags), "[captcha]")
	is(t, r.Signal(ctx, "database", map[string]float64{"load": 1e-9}), nil)
	r.Client.Close()
	is(t, errorOf(r.Take(ctx, q)), ErrClosed)
}

func TestBadInputIsNotAnOutage(t *testing.T) {
	r := newRig(t, Options{})
	for i, q := range []Request{
		{}, {Key: "k"}, {Key: "k", Limit: "often"}, {Limit: "1/1s", Policy: "search"}, {Limit: "1/1s", Cost: -1}, {Policy: "absent"},
		{Policy: "search", Attrs: Attrs{"user=a": "b"}}, {Key: strings.Repeat("k", 2<<20), Limit: "1/1s"},
	} {
		q.Fallback = NewLocalLimit(1, time.Second)
		if d, err := r.Take(t.Context(), q); d.Allowed || err == nil || errors.Is(err, ErrUnavailable) {
			t.Errorf("request %d: %v, %v", i, d, err)
		}
	}
	for _, addrs := range [][]string{nil, {"host"}, {"redis://:hunter2@host:1"}} {
		if _, err := New(Options{Addrs: addrs}); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%v: %v", addrs, err)
		}
	}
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

func TestLoginOverTLS(t *testing.T) {
	web := httptest.NewTLSServer(nil) // for its certificate
	defer web.Close()
	ln := must(net.Listen("tcp", "127.0.0.1:0"))
	users := []resp.User{{Name: "app", Password: sha256.Sum256([]byte("right")), May: resp.MayLimit}}
	server := resp.NewServer(resp.Config{TLS: web.TLS, Users: users}, testnode.New(t, nil).Leader, readyNode{})
	go server.Serve(ln)
	defer server.Close()
	for password, want := range map[string]string{"right": "ok <nil>", "wrong": " limitd: WRONGPASS", "": " limitd: NOAUTH"} {
		c := must(New(Options{
			Addrs: []string{ln.Addr().String()}, Username: "app", Password: password, DB: 3, Timeout: time.Minute, AttemptTimeout: time.Minute, FallbackTimeout: time.Minute,
			TLS: web.Client().Transport.(*http.Transport).TLSClientConfig,
		}))
		defer c.Close()
		d, err := c.Take(t.Context(), Request{Key: "k", Limit: "5/1m", Fallback: NewLocalLimit(1, time.Second)})
		if got := fmt.Sprintf("%s %v", d.Reason, err); !strings.HasPrefix(got, want) {
			t.Errorf("password %q: %s", password, got)
		}
	}
}

func TestLostAnswerIsChargedOnce(t *testing.T) {
	for disable, want := range map[bool]error{false: nil, true: ErrInDoubt} {
		t.Run(fmt.Sprint("DisableAutoID=", disable), func(t *testing.T) {
			r := newRig(t, Options{DisableAutoID: disable, Addrs: []string{"127.0.0.1:0"}}) // nothing can listen there
			for _, q := range []Request{{Key: "k", Limit: "20/1h", Cost: 5}, {Policy: "search", Attrs: Attrs{"user": "ann"}}} {
				r.lose.Store(true)
				is(t, errorOf(r.Take(t.Context(), q)), want)
				equal(t, r.lose.Load(), false)
				r.expectLeft(q, 15)
			}
		})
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
	eventually(t, c.down.Load)
	is(t, must(c.Acquire(ctx, q, time.Second)).Commit(ctx), nil)
	equal(t, must(c.Take(ctx, q)).RetryAfter, 30*time.Second)
	r.cluster.Advance(30 * time.Second)
	equal(t, must(c.Take(ctx, q)).Allowed, true)
	r.cluster.Down.Store(false)
	eventually(t, func() bool { return must(c.Take(ctx, q)).Reason == ReasonOK })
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
