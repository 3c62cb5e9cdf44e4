package client

import (
	"context"
	"testing"
	"time"
)

func TestHolds(t *testing.T) {
	r, ctx := newRig(t, Options{DisableAutoID: true}), t.Context()
	q := Request{Key: "k", Limit: "log:100/1h", Cost: 60}
	r.lose.Store(true)
	h := must(r.Reserve(ctx, q, time.Minute))
	q.MaxWait = 100 * time.Millisecond
	began := time.Now()
	equal(t, denial(t, errorOf(r.Reserve(ctx, q, time.Minute))).Remaining, 40)
	equal(t, time.Since(began) >= q.MaxWait, true) // the node waits in real time

	r.cluster.Down.Store(true)
	h.c = r.impatient()
	is(t, h.Commit(ctx, Cost(10)), ErrUnavailable)
	r.cluster.Down.Store(false)
	h.c = r.Client
	is(t, h.Cancel(ctx), nil) // a deferred Cancel does not undo the commit
	is(t, h.Renew(ctx, time.Minute), ErrHoldLost)
	is(t, must(r.Reserve(ctx, q, time.Minute)).Cancel(ctx), nil)
	is(t, must(r.Reserve(ctx, q, time.Minute)).Commit(ctx, Costs(5)), nil)
	r.expectLeft(q, 85)

	q = Request{Policy: "llm", Attrs: Attrs{"tenant": "a", "tokens": "1", "cents": "1"}}
	is(t, must(r.Reserve(ctx, q, time.Minute)).Commit(ctx, Outcome(true), CostOf("cents", 9997)), nil)
	r.expectLeft(q, 3)
}

func TestPermit(t *testing.T) {
	for _, ending := range []string{"commit", "reset", "outage"} {
		t.Run(ending, func(t *testing.T) {
			r, q := newRig(t, Options{}), Request{Key: "k", Limit: "concurrent:1"}
			asleep, wake := make(chan time.Duration, 100), make(chan bool)
			r.sleep = func(ctx context.Context, d time.Duration) error {
				if d > 0 {
					asleep <- d
					<-wake
				}
				return ctx.Err()
			}
			p := must(r.Acquire(t.Context(), q, time.Minute))
			for range 10 {
				r.cluster.Advance(<-asleep)
				wake <- true
			}
			<-asleep
			denial(t, errorOf(r.Reserve(t.Context(), q, time.Minute)))
			is(t, p.Context().Err(), nil)
			want := ErrHoldLost
			switch ending {
			case "commit":
				want = context.Canceled
				is(t, p.Commit(p.Context()), nil)
				must(r.Reserve(t.Context(), q, time.Minute))
			case "reset":
				is(t, r.Reset(t.Context(), q), nil)
			case "outage":
				r.cluster.Down.Store(true)
				r.cluster.Advance(time.Minute)
			}
			close(wake)
			eventually(t, func() bool { return p.Context().Err() != nil })
			is(t, context.Cause(p.Context()), want)
		})
	}
}
