package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

func leased(limit string) Request { return Request{Key: "k", Limit: limit, Lease: true} }

func admitted(c *Client, q Request, calls int) (n int64) {
	for range calls {
		if must(c.Take(context.Background(), q)).Allowed {
			n++
		}
	}
	return n
}

func TestLeasesAreReturned(t *testing.T) {
	w, q := newLeaseWorld(t, 1), leased("log:100000/1h")
	c := w.client()
	equal(t, admitted(c, q, 1000), 1000)
	equal(t, must(c.Take(t.Context(), q)).Remaining, 98_999)
	if left := must(c.Peek(t.Context(), q)).Remaining; left >= 98_999 || left < 98_000 {
		t.Errorf("%d units are left after 1,001 calls", left)
	}
	w.advance(500 * time.Millisecond) // when idle
	w.expectLeft(q, 98_999)
	equal(t, c.LeaseStats().Keys, 0)

	admitted(c, q, 989)
	for range 10 { // when lapsed
		w.advance(130 * time.Millisecond)
		admitted(c, q, 1)
	}
	w.expectLeft(q, 98_000)

	admitted(c, q, 1000)
	w.lose.Store(true) // the answer to a lease
	admitted(c, q, 1000)
	equal(t, w.lose.Swap(true), false) // and to a return
	c.Close()
	equal(t, w.lose.Load(), false)
	w.expectLeft(q, 96_000)
	is(t, errorOf(c.Take(t.Context(), q)), ErrClosed)
}

func TestLeasesAreFetchedAhead(t *testing.T) {
	w, q := newLeaseWorld(t, 1), leased("log:100000/1h")
	c := w.client()
	calls := admitted(c, q, 1000)
	var pending []func()
	c.leases.spawn = func(fn func()) { pending = append(pending, fn) }
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for during := 0; during < 300; during, calls = during+len(pending), calls+1 {
		equal(t, must(c.Take(ctx, q)).Allowed, true)
	}
	equal(t, len(pending), 1)

	// A lease that arrives during Close is returned too.
	c.leases.spawn = func(fn func()) { go fn() }
	go func() {
		for c.LeaseStats().Keys > 0 {
			time.Sleep(time.Millisecond)
		}
		pending[0]()
	}()
	c.Close()
	w.expectLeft(q, 100_000-calls)
}

func TestLeasesGiveWayToSingleCalls(t *testing.T) {
	w := newLeaseWorld(t, 1)
	c := w.client()
	equal(t, admitted(c, leased("99/1s"), 110), 99)
	equal(t, c.LeaseStats(), LeaseStats{Singles: 110, Keys: 1})

	c = w.client()
	admitted(c, leased("leaky:1000/1s,queue=999"), 30)
	equal(t, must(c.Take(t.Context(), leased("leaky:1000/1s,queue=999"))).Delay, 30*time.Millisecond)
	equal(t, c.LeaseStats(), LeaseStats{Singles: 31, Leases: 1, Keys: 1})

	// The last units of a quota are not stranded in one process.
	c, quota := w.client(), leased("log:5000/1d")
	equal(t, admitted(c, quota, 4990), 4990)
	equal(t, admitted(w.client(), quota, 20), 10)
	admitted(c, quota, 100)
	equal(t, c.LeaseStats().Denied, 99)
	equal(t, must(c.Take(t.Context(), quota)).RetryAfter, 24*time.Hour)
	quota.Cost = 5001
	equal(t, must(c.Take(t.Context(), quota)).RetryAfter, Never)

	c, q := w.client(), leased("fixed:1000/1h")
	q.ID = "once"
	admitted(c, q, 20)
	w.expectLeft(q, 999)
}

func TestLeasesHaveBoundedMemory(t *testing.T) {
	w, q := newLeaseWorld(t, 1), leased("1000/1h")
	c := w.client()
	c.leases.MaxKeys = 3
	q.Key = strings.Repeat("k", maxLeaseKeyBytes)
	equal(t, admitted(c, q, 1), 1)
	equal(t, c.LeaseStats().Keys, 0)
	for i := range 10 {
		q.Key = fmt.Sprint(i)
		equal(t, admitted(c, q, 1), 1)
	}
	equal(t, c.LeaseStats().Keys, 3)
	for _, o := range []LeaseOptions{{TTL: 5}, {TTL: 2 * time.Hour}, {MaxKeys: -1}} {
		equal(t, errorOf(New(Options{Addrs: c.opts.Addrs, Lease: o})) != nil, true)
	}
}

func TestLeasesDuringAnOutage(t *testing.T) {
	w, q := newLeaseWorld(t, 1), leased("log:100000/1h")
	strict, lenient := w.client(), w.client()
	for _, c := range []*Client{strict, lenient} {
		admitted(c, q, 100)
		giveUpSoon(c)
		c.outage.Store(new(outage)) // no probe: its timing would decide which path the calls take
	}
	paid := 100_000 - 200 - must(w.Peek(t.Context(), q)).Remaining
	w.cluster.Down.Store(true)
	equal(t, admitted(strict, q, int(paid/2))+admitted(lenient, q, int(paid/2)), paid)
	for range 2 { // as a single call, and then waiting for a lease
		q.Fallback = nil
		is(t, errorOf(strict.Take(t.Context(), q)), ErrUnavailable)
		q.Fallback = NewLocalLimit(1, time.Hour)
		equal(t, must(lenient.Take(t.Context(), q)).Reason, ReasonFallback)
		for _, c := range []*Client{strict, lenient} {
			c.leases.stocks[leaseKey{q.Key, q.Limit}].singleUntil = time.Time{}
		}
	}
}

func TestWaitWithLeases(t *testing.T) {
	w := newLeaseWorld(t, 1)
	c := w.client()
	for range 30_000 {
		is(t, c.Wait(t.Context(), leased("10000/1s")), nil)
	}
	if took := w.elapsed(); took < 2*time.Second || took > 2100*time.Millisecond {
		t.Errorf("30,000 calls took %v", took)
	}
}

// The cluster forgets a lease limits.id_ttl after it lapses, however long its TTL was.
func TestLongLeasesAreReturnedInTime(t *testing.T) {
	w, q := newLeaseWorld(t, 1), leased("log:100000/1d")
	c := w.client()
	c.leases.TTL = time.Hour
	calls := admitted(c, q, 1)
	w.advance(time.Minute)
	calls += admitted(c, q, 1000)
	for range 8 { // too few calls to use the lease up, too many for an idle key
		for range 600 {
			w.advance(time.Second)
		}
		calls += admitted(c, q, 1)
	}
	c.Close()
	w.expectLeft(q, 100_000-calls)
}

// A caller would refund or repeat an in-doubt call by its ID, and one that waits for a lease has none.
func TestLeaseInDoubtIsNotTheCallers(t *testing.T) {
	w, q := newLeaseWorld(t, 1), leased("log:100000/1h")
	c := w.client()
	calls := admitted(c, q, minBatchCalls)
	c.nodes[0].pool.Load().AddHook(lostLeases{})
	c.retryFor.Store(1)
	c.leases.spawn = func(fetch func()) {
		c.leases.spawn = func(refund func()) { c.retryFor.Store(int64(time.Minute)); refund() }
		fetch()
	}
	_, err := c.Take(t.Context(), q)
	is(t, err, ErrUnavailable)
	equal(t, errors.Is(err, ErrInDoubt), false)
	equal(t, c.LeaseStats().Returns, 1)
	w.expectLeft(q, 100_000-calls)
}

// lostLeases runs each RL.LEASE to its end, and loses the answer.
type lostLeases struct{ afterCall }

func (lostLeases) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() != "rl.lease" {
			return next(ctx, cmd)
		}
		return errors.Join(next(context.WithoutCancel(ctx), cmd), io.EOF)
	}
}
