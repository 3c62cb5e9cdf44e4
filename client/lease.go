package client

import (
	"cmp"
	"context"
	crand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"
)

// LeaseOptions apply to requests that set Lease.
type LeaseOptions struct {
	// TTL is how long leased units may be spent: 10 ms to 1 h, by default 1 s. A batch covers
	// the demand of a quarter of that time.
	TTL time.Duration
	// MaxKeys bounds the keys that are tracked; others use single calls. The default is 10,000.
	MaxKeys int
}

// LeaseStats count what became of the requests that could use a lease.
type LeaseStats struct {
	Allowed, Denied          int64 // decisions from memory
	Singles, Leases, Returns int64 // calls to the cluster, without their retries
	Keys                     int   // tracked now
}

// LeaseStats returns the counts since [New].
func (c *Client) LeaseStats() LeaseStats {
	l := c.leases
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stats.Keys = len(l.stocks)
	return l.stats
}

const (
	maxLeaseKeyBytes = 1024 // of a key and its limit
	maxFetchWaits    = 3    // batches that others may use up before a caller asks for itself
	maxReturners     = 16   // concurrent returns
	maxQueuedReturns = 65536

	// A lapsed lease can be returned only within limits.id_ttl, which may be as short as 1 s.
	maxSweepInterval = 250 * time.Millisecond
)

// leaser decides requests from leased units, and makes the calls that its stocks need.
//
// With the default ttl of 1 s:
//
//   - The client leases enough units for 250 ms at the recent rate, and fetches more when a third
//     is left.
//   - To leave units for others, it keeps at most an eighth of the limit or burst, and at most 250
//     ms of refill plus a quarter of the cluster's remaining. Under overload, clients get similar
//     shares of a bucket's refill, and a fixed window goes to those who ask first. Neither is
//     guaranteed.
//   - It denies an exhausted key from memory for about 50 to 250 ms.
//   - It returns unused units when a lease lapses, after about 500 ms without calls, and on Close.
//     If that fails, or 65,536 returns are queued, they stay charged.
type leaser struct {
	LeaseOptions
	c       *Client
	running sync.WaitGroup // fetches and returners

	mu               sync.Mutex
	stocks           map[leaseKey]*stock
	unused           []grant // to be returned
	returners        int
	sweeping, closed bool
	stats            LeaseStats

	// Tests replace these.
	spawn  func(func())
	after  func(time.Duration, func())
	jitter func() float64
}

// fetch is an RL.LEASE in flight.
type fetch struct {
	least, most int64
	done        chan struct{}
	err         error
}

func newLeaser(c *Client, o LeaseOptions) (*leaser, error) {
	o.TTL, o.MaxKeys = cmp.Or(o.TTL, time.Second), cmp.Or(o.MaxKeys, 10_000)
	if o.TTL < 10*time.Millisecond || o.TTL > time.Hour || o.MaxKeys < 0 {
		return nil, errors.New("limitd: Options.Lease needs a TTL from 10 ms to 1 h, and MaxKeys must not be negative")
	}
	return &leaser{
		LeaseOptions: o, c: c, stocks: map[leaseKey]*stock{}, jitter: rand.Float64,
		spawn: func(fn func()) { go fn() },
		after: func(d time.Duration, fn func()) { time.AfterFunc(d, fn) },
	}, nil
}

func (r *Request) leasable(m mode) bool {
	return r.Lease && !m.peek && m.hold == 0 && r.Limit != "" && r.ID == "" && r.IDTTL == 0 && !r.Force
}

// decide answers from memory, after a fetch, or with a single call whose ID it leaves in r.
func (l *leaser) decide(ctx context.Context, r *Request) (Decision, error) {
	r.ID = ""
	if err := ctx.Err(); err != nil {
		return Decision{}, err
	}
	for waits := 0; ; waits++ {
		d, decided, f := l.fromMemory(r, waits == 0)
		if decided {
			return d, nil
		}
		if f == nil || waits == maxFetchWaits || l.c.down(r) {
			return l.single(ctx, r)
		}
		began := time.Now()
		switch err := l.await(ctx, r, f); {
		case err == nil:
		case !errors.Is(err, ErrUnavailable):
			return Decision{}, err
		case r.Fallback == nil:
			l.c.watch(r, began)
			return Decision{}, err
		default:
			return l.c.fallBack(ctx, r, false, err)
		}
	}
}

// await returns nil if the cluster has answered a fetch. Each wait has the request's whole
// patience, because an answer shows that there is no outage.
func (l *leaser) await(ctx context.Context, r *Request, f *fetch) error {
	ctx, cancel := l.c.patience(ctx, r)
	defer cancel()
	select {
	case <-f.done:
		if errors.Is(f.err, ErrUnavailable) {
			return f.err
		}
		return nil
	case <-ctx.Done():
		if ctx.Err() != context.DeadlineExceeded {
			return ctx.Err()
		}
		return fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
	}
}

// fromMemory decides if it can, and starts a fetch if the stock is low. An undecided request
// should wait for f, or make a single call if that is nil.
func (l *leaser) fromMemory(r *Request, first bool) (d Decision, decided bool, f *fetch) {
	l.mu.Lock()
	s := l.stockOf(r)
	if s == nil {
		l.mu.Unlock()
		return d, false, nil
	}
	now, cost := l.c.now(), r.cost()
	if l.retire(s.expire(now)...); first {
		s.ask(now, cost)
	}
	allowed, paused := s.spend(cost), s.denies(now, cost)
	if decided = allowed || paused; decided {
		if d = s.decision(now, allowed); allowed {
			l.stats.Allowed++
		} else {
			l.stats.Denied++
		}
	}
	target := s.target(now, cost)
	start := s.fetching == nil && !paused && s.units < target/3
	if start {
		s.fetching = &fetch{least: cost, most: target - s.units, done: make(chan struct{})}
		l.stats.Leases++
		l.running.Add(1)
	}
	f = s.fetching
	l.mu.Unlock()
	if started := f; start {
		l.spawn(func() { l.fetch(s, started) })
	}
	return d, decided, f
}

// stockOf returns nil if the key cannot be tracked. The caller holds mu.
func (l *leaser) stockOf(r *Request) *stock {
	s := l.stocks[leaseKey{r.Key, r.Limit}]
	if s != nil || l.closed || len(l.stocks) >= l.MaxKeys || len(r.Key)+len(r.Limit) > maxLeaseKeyBytes {
		return s
	}
	s = &stock{leaseKey: leaseKey{strings.Clone(r.Key), strings.Clone(r.Limit)}, horizon: l.TTL / 4}
	if l.stocks[s.leaseKey] = s; !l.sweeping {
		l.sweeping = true
		l.after(min(l.TTL/4, maxSweepInterval), l.sweep)
	}
	return s
}

func (l *leaser) single(ctx context.Context, r *Request) (Decision, error) {
	if !l.c.opts.DisableAutoID {
		r.ID = crand.Text()
	}
	d, err := l.c.decide(ctx, r, mode{autoID: r.ID != "", newID: r.ID != ""})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stats.Singles++
	if s := l.stocks[leaseKey{r.Key, r.Limit}]; s != nil && err == nil && d.Reason != ReasonFallback {
		if s.seen, s.seenAt = d, l.c.now(); d.RetryAfter > 0 && s.hot(r.cost()) {
			s.backOff(r.cost(), l.jitter())
		}
	}
	return d, err
}

func (l *leaser) fetch(s *stock, f *fetch) {
	defer l.running.Done()
	defer l.startReturns()
	defer close(f.done)
	g, sent := grant{leaseKey: s.leaseKey, id: crand.Text()}, l.c.now()
	reply, err := l.c.do(l.c.open, true, "RL.LEASE", g.key, g.limit, f.most, "MIN", f.least, "ID", g.id, "TTL", millis(l.TTL))
	p := &parser{}
	list, _ := reply.([]any)
	valid := p.duration(list, 1)
	g.units, g.until = field[int64](p, list, 0), sent.Add(valid)
	seen := Decision{RetryAfter: p.duration(list, 2), Limit: field[int64](p, list, 3), Remaining: field[int64](p, list, 4), ResetAfter: p.duration(list, 5)}

	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.c.now()
	if s.fetching, f.err = nil, err; err != nil || p.bad {
		// A single call either works, as for a leaky limit or an older cluster, or shows the error.
		if s.singleUntil = now.Add(l.TTL); errors.Is(err, ErrInDoubt) {
			g.units = f.most // the cluster returns no more than it granted
			if l.retire(g); errors.Is(err, ErrUnavailable) {
				// The waiting requests are not in doubt: they have nothing to repeat or refund.
				f.err = fmt.Errorf("%w: a lease was not confirmed: %w", ErrUnavailable, context.DeadlineExceeded)
			}
		}
		return
	}
	if s.seen, s.seenAt = seen, now; g.units < f.most {
		s.backOff(f.least, l.jitter())
	}
	if g.units <= 0 {
		return
	}
	if s.longest, s.edge = max(s.longest, valid), g.until; now.Sub(sent) >= s.longest {
		s.singleUntil = now.Add(s.horizon) // leases lapse before they arrive
	}
	if l.closed {
		l.retire(g)
	} else {
		s.grants, s.units = append(s.grants, g), s.units+g.units
	}
}

// sweep returns lapsed units and forgets idle keys. It repeats while any key is tracked.
func (l *leaser) sweep() {
	defer l.startReturns()
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.c.now()
	for key, s := range l.stocks {
		if l.retire(s.expire(now)...); l.closed || s.idle(now) && s.fetching == nil {
			l.retire(s.grants...)
			delete(l.stocks, key)
		}
	}
	if l.sweeping = len(l.stocks) > 0; l.sweeping {
		l.after(min(l.TTL/4, maxSweepInterval), l.sweep)
	}
}

// retire queues grants that can no longer be spent. Those that do not fit stay charged.
// The caller holds mu.
func (l *leaser) retire(grants ...grant) {
	l.unused = append(l.unused, grants[:min(len(grants), maxQueuedReturns-len(l.unused))]...)
}

func (l *leaser) startReturns() {
	l.mu.Lock()
	n := min(len(l.unused), maxReturners-l.returners)
	if n > 0 { // a timer may get here during close, and even Add(0) must not race with the last Done
		l.returners += n
		l.running.Add(n)
	}
	l.mu.Unlock()
	for range n {
		l.spawn(l.returnUnused)
	}
}

func (l *leaser) returnUnused() {
	defer l.running.Done()
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.unused) > 0 {
		g := l.unused[0]
		l.unused = l.unused[1:]
		l.stats.Returns++
		l.mu.Unlock()
		l.c.Refund(l.c.open, Request{Key: g.key, Limit: g.limit, Cost: g.units, ID: g.id}) // a failure only loses units
		l.mu.Lock()
	}
	l.unused, l.returners = nil, l.returners-1
}

// close returns all unused units. It gives up after AttemptTimeout.
func (l *leaser) close() {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.sweep()
	done := make(chan struct{})
	go func() {
		l.running.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(l.c.opts.AttemptTimeout):
	}
}
