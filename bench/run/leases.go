package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"limitd/client"
)

// leaseRounds bounds -rounds, to keep these rows short.
const leaseRounds = 3

// leasing returns a Go client of node i. The caller closes it.
func (e *env) leasing(ctx context.Context, i int) (*client.Client, error) {
	if _, err := e.cluster.AwaitReady(ctx); err != nil {
		return nil, err
	}
	return client.New(client.Options{Addrs: []string{e.cluster.Nodes[i%len(e.cluster.Nodes)].Client.Options().Addr}})
}

func newLeasedKey(limit string) client.Request {
	return client.Request{Key: fmt.Sprint("lease:", rand.Uint64()), Limit: limit, Lease: true}
}

func serverCalls(c *client.Client) int64 {
	s := c.LeaseStats()
	return s.Singles + s.Leases + s.Returns
}

// serialRate makes one call after the other for a second. All must be admitted.
func serialRate(call func() (bool, error)) (float64, error) {
	n, began := 0, time.Now()
	for ; n%64 != 0 || time.Since(began) < time.Second; n++ {
		if ok, err := call(); err != nil || !ok {
			return 0, errors.Join(errors.New("a call was not admitted"), err)
		}
	}
	return float64(n) / time.Since(began).Seconds(), nil
}

func leaseRate(ctx context.Context, e *env) (*result, error) {
	res := &result{name: "one goroutine on one key, with quota leases", unit: "decisions/s", ratio: true, bound: 50}
	for i := range min(e.rounds, leaseRounds) {
		c, err := e.leasing(ctx, i)
		if err != nil {
			return nil, err
		}
		q := newLeasedKey("100000000/1s")
		ours, errOurs := serialRate(func() (bool, error) {
			d, err := c.Take(ctx, q)
			return d.Allowed, err
		})
		c.Close()
		script := anys(e.baseline.call(q.Key, "1000000", "1000", "1", "1"))
		theirs, errTheirs := serialRate(func() (bool, error) {
			reply, err := e.baseline.client.Do(ctx, script...).Int64Slice()
			return len(reply) > 0 && reply[0] == 0, err
		})
		if err := errors.Join(errOurs, errTheirs); err != nil {
			return nil, err
		}
		res.add(ours, theirs)
	}
	return res, nil
}

// sharedKey is what ten leasing clients did on one key.
type sharedKey struct {
	asked, admitted  [10]int64
	decisions, calls int64
	used, possible   float64
}

// shareKey has the clients ask for 200 to 102,400 units a second, twice the limit in all.
func (e *env) shareKey(ctx context.Context) (s sharedKey, err error) {
	const rate, burst, length = 100_000, 50_000, 15 * time.Second
	q := newLeasedKey(fmt.Sprintf("%d/1s,burst=%d", rate, burst))
	var clients [10]*client.Client
	for i := range clients {
		if clients[i], err = e.leasing(ctx, i); err != nil {
			return s, err
		}
		defer clients[i].Close()
	}
	var errs [10]error
	var running sync.WaitGroup
	began := time.Now()
	for i, c := range clients {
		running.Go(func() {
			for now := time.Duration(0); now < length && errs[i] == nil; now = time.Since(began) {
				if s.asked[i] >= int64(now*200<<i/time.Second) {
					time.Sleep(time.Millisecond)
					continue
				}
				var d client.Decision
				if d, errs[i] = c.Take(ctx, q); d.Allowed {
					s.admitted[i]++
				}
				s.asked[i]++
			}
		})
	}
	running.Wait()
	s.possible = burst + rate*time.Since(began).Seconds()
	for i, c := range clients {
		c.Close() // its returns count as calls
		s.decisions, s.calls, s.used = s.decisions+s.asked[i], s.calls+serverCalls(c), s.used+float64(s.admitted[i])
	}
	if s.used > s.possible {
		return s, fmt.Errorf("%.0f calls were admitted where the limit allows %.0f", s.used, s.possible)
	}
	return s, errors.Join(errs[:]...)
}

// sharedKeyRow reports one ratio of shareKey, which runs once for all rows.
func sharedKeyRow(name, unit, other string, bound float64, pair func(sharedKey) (float64, float64)) func(context.Context, *env) (*result, error) {
	return func(ctx context.Context, e *env) (*result, error) {
		if e.sharedKey == nil {
			s, err := e.shareKey(ctx)
			if err != nil {
				return nil, err
			}
			e.sharedKey = &s
		}
		s := *e.sharedKey
		res := &result{name: "ten leasing clients on one key: " + name, unit: unit, other: other, ratio: true, bound: bound}
		res.add(pair(s))
		res.note("asked %v, admitted %v", s.asked, s.admitted)
		return res, nil
	}
}

var (
	leaseCalls = sharedKeyRow("decisions / server calls", "calls", "server", 100,
		func(s sharedKey) (float64, float64) { return float64(s.decisions), float64(s.calls) })
	leaseUse = sharedKeyRow("admitted / what the limit allows", "units", "allowed", 0.95,
		func(s sharedKey) (float64, float64) { return s.used, s.possible })
	leaseShare = sharedKeyRow("the worst-served client / its share", "units", "share", 0.5, worstShare)
)

// worstShare compares each client with its demand or an equal part of the limit, whichever is less.
func worstShare(s sharedKey) (admitted, share float64) {
	var shares, ratios []float64
	for i, asked := range s.asked {
		shares = append(shares, min(float64(asked), s.possible/float64(len(s.asked))))
		ratios = append(ratios, float64(s.admitted[i])/shares[i])
	}
	i := max(0, slices.Index(ratios, slices.Min(ratios)))
	return float64(s.admitted[i]), shares[i]
}
