package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"limitd/client"
)

func TestTypedCalls(t *testing.T) {
	r, ctx := newRig(t, client.Options{}), t.Context()
	q := client.Request{Key: "k", Limit: "log:5/1m", Cost: 3, IDTTL: time.Hour}
	first := must(r.Take(ctx, q))
	d := must(r.Take(ctx, q))
	equal(t, fmt.Sprint(first.Allowed, d.Allowed, d.Limit, d.Remaining, d.RetryAfter, d.ResetAfter), "true false 5 2 1m0s 1m0s")
	d = must(r.Take(ctx, client.Request{Limits: []client.Limit{{Key: "a", Limit: "2/1m"}, {Key: q.Key, Limit: q.Limit, Cost: 3}}}))
	equal(t, fmt.Sprint(d.Allowed, d.Index, d.Remaining), "false 1 2")
	is(t, r.Refund(ctx, client.Request{Key: q.Key, Limit: q.Limit, Cost: 2, ID: first.ID}), nil)
	d = must(r.Take(ctx, client.Request{Limits: []client.Limit{{Key: "a", Limit: "9/1m"}, {Key: q.Key, Limit: q.Limit, Cost: 3}}}))
	equal(t, fmt.Sprint(d.Allowed, d.Index, d.Remaining), "true 1 1")
	q.Force = true
	equal(t, must(r.Take(ctx, q)).Allowed, true)
	is(t, r.Reset(ctx, client.Request{Key: "k"}), nil)
	r.expectLeft(q, 5)

	q = client.Request{Policy: "search", Attrs: client.Attrs{"user": "a=b c"}}
	equal(t, must(r.Take(ctx, q)).Rule, "user")
	r.expectLeft(q, 15)
	is(t, r.Reset(ctx, q), nil)
	r.expectLeft(q, 20)
	equal(t, fmt.Sprint(must(r.Take(ctx, client.Request{Policy: "bots", Attrs: client.Attrs{"ip": "::1", "suspicion": "medium"}})).Flags), "[captcha]")
	is(t, r.Signal(ctx, "database", map[string]float64{"load": 1e-9}), nil)
	r.Client.Close()
	is(t, errorOf(r.Take(ctx, q)), client.ErrClosed)
}

func TestBadInputIsNotAnOutage(t *testing.T) {
	r := newRig(t, client.Options{})
	for i, q := range []client.Request{
		{}, {Key: "k"}, {Key: "k", Limit: "often"}, {Limit: "1/1s", Policy: "search"}, {Limit: "1/1s", Cost: -1}, {Policy: "absent"},
		{Policy: "search", Attrs: client.Attrs{"user=a": "b"}}, {Key: strings.Repeat("k", 2<<20), Limit: "1/1s"},
	} {
		q.Fallback = client.NewLocalLimit(1, time.Second)
		if d, err := r.Take(t.Context(), q); d.Allowed || err == nil || errors.Is(err, client.ErrUnavailable) {
			t.Errorf("request %d: %v, %v", i, d, err)
		}
	}
	for _, addrs := range [][]string{nil, {"host"}, {"redis://:hunter2@host:1"}} {
		if _, err := client.New(client.Options{Addrs: addrs}); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%v: %v", addrs, err)
		}
	}
}

func TestLostAnswerIsChargedOnce(t *testing.T) {
	for disable, want := range map[bool]error{false: nil, true: client.ErrInDoubt} {
		t.Run(fmt.Sprint("DisableAutoID=", disable), func(t *testing.T) {
			r := newRig(t, client.Options{DisableAutoID: disable, Addrs: []string{"127.0.0.1:0"}}) // nothing can listen there
			for _, q := range []client.Request{{Key: "k", Limit: "20/1h", Cost: 5}, {Policy: "search", Attrs: client.Attrs{"user": "ann"}}} {
				r.lose.Store(true)
				is(t, errorOf(r.Take(t.Context(), q)), want)
				equal(t, r.lose.Load(), false)
				r.expectLeft(q, 15)
			}
		})
	}
}
