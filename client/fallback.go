package client

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"sync"
	"time"
)

const maxLocalKeys = 100_000

// LocalLimit is a token bucket for each key in this process's memory, for Request.Fallback.
// Create it once and share it between requests. It tracks 100,000 keys; more share one bucket.
//
// These exceptions apply to every fallback:
//
//   - Until the cluster counts as down, a request whose context ends before FallbackTimeout fails,
//     even with FailOpen. Otherwise a caller could escape the limit by choosing a short deadline.
//   - A request also fails if its context ends while a new client waits for its first connection.
//   - On later connections, requests fall back while a TLS handshake takes longer than
//     FallbackTimeout, even if the certificate is then refused.
type LocalLimit struct {
	count, period float64
	seed          maphash.Seed

	mu      sync.Mutex
	buckets map[uint64]bucket
	swept   time.Time
}

// AdmitAll is the Request.Fallback that fails open: it admits every call and counts nothing.
var AdmitAll = &LocalLimit{}

type bucket struct {
	used float64
	at   time.Time
}

// NewLocalLimit allows each key count units at once, and count per period on average. Each process
// counts alone, so pass its share of the real limit. It panics unless both arguments are positive.
func NewLocalLimit(count int64, period time.Duration) *LocalLimit {
	if count <= 0 || period <= 0 {
		panic("limitd: NewLocalLimit needs a positive count and period")
	}
	return &LocalLimit{count: float64(min(count, 1<<53)), period: float64(period), seed: maphash.MakeSeed(), buckets: map[uint64]bucket{}}
}

func (l *LocalLimit) used(b bucket, now time.Time) float64 {
	return max(0, b.used-float64(now.Sub(b.at))*l.count/l.period)
}

func (l *LocalLimit) refill(units float64) time.Duration {
	return time.Duration(min(math.Ceil(units*l.period/l.count), float64(forever)))
}

// slot returns the bucket of a request. Live buckets are never evicted, which would reset them.
func (l *LocalLimit) slot(r *Request, now time.Time) uint64 {
	name := r.FallbackKey
	if name == "" {
		parts := r.Attrs.appendTo(r.Policy)
		for _, limit := range r.limits() {
			parts = append(parts, limit.Key)
		}
		name = fmt.Sprintf("%q", parts)
	}
	if len(l.buckets) >= maxLocalKeys && now.Sub(l.swept) >= time.Second {
		maps.DeleteFunc(l.buckets, func(_ uint64, b bucket) bool { return l.used(b, now) == 0 })
		l.swept = now
	}
	key := maphash.String(l.seed, name)
	if _, known := l.buckets[key]; !known && len(l.buckets) >= maxLocalKeys {
		return 0
	}
	return key
}

func (l *LocalLimit) decide(r *Request, now time.Time, peek bool) Decision {
	if l == AdmitAll {
		return Decision{Allowed: true, Limit: -1, Remaining: -1, Reason: ReasonFallback}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	key := l.slot(r, now)
	b := l.buckets[key]
	if now.Before(b.at) { // a later call got the lock first
		now = b.at
	}
	used, cost := l.used(b, now), float64(r.cost())
	d := Decision{Allowed: used+cost <= l.count || r.Force && !peek, Limit: int64(l.count), Reason: ReasonFallback}
	switch {
	case d.Allowed && !peek:
		used += cost
		l.buckets[key] = bucket{used, now}
	case cost > l.count:
		d.RetryAfter = Never
	case !d.Allowed:
		d.RetryAfter = l.refill(used + cost - l.count)
	}
	d.Remaining, d.ResetAfter = int64(max(0, l.count-used)), l.refill(used)
	return d
}

// patience bounds the time that a request with a fallback waits for the cluster.
func (c *Client) patience(ctx context.Context, r *Request) (context.Context, context.CancelFunc) {
	if r.Fallback == nil {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.opts.FallbackTimeout)
}

// fallBack decides a request that the cluster has not decided because of cause, unless the client has been refused.
//
// Rules of the fallback in all SDKs:
//
//   - A new client with a password or TLS waits up to 1.5 s for its connection before it falls
//     back, so that a wrong password or certificate is not taken for an outage. If that node turns
//     out to be dead, the call can fall back before another node has been tried.
//   - A call that may wait for admission and has no fallback always gets its whole timeout. To ride
//     out longer outages with other calls too, raise the timeout.
//   - Under a policy, a provider's pause covers the process's calls with the same fallback key, or
//     else with the same attributes.
func (c *Client) fallBack(ctx context.Context, r *Request, peek bool, cause error) (Decision, error) {
	if err := c.logins.verdict(ctx); err != nil && errors.Is(cause, ErrUnavailable) {
		return Decision{}, err
	}
	if errors.Is(cause, ErrUnavailable) && !c.down(r) { // a full cluster still decides other calls
		c.watch(r, time.Now())
	}
	if errors.Is(cause, ErrUnavailable) && !c.down(r) && outOfTime(ctx) {
		return Decision{}, cause
	}
	d := r.Fallback.decide(r, c.now(), peek)
	d.cause = cause
	return d, nil
}

// outOfTime reports whether the caller's own deadline has passed. That says nothing about the
// cluster, and a remote caller may have chosen it.
func outOfTime(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && !time.Now().Before(deadline)
}
