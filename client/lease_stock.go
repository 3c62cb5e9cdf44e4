package client

import (
	"slices"
	"time"
)

const (
	minLeasedLimit = 100 // smaller limits are decided call by call
	minBatchCalls  = 8   // a smaller batch is not worth a lease and its return
	limitShare     = 8   // a batch is at most this fraction of the limit
	remainingShare = 4   // and of what remains, apart from refill
	maxGrants      = 8   // of one key
)

type leaseKey struct{ key, limit string }

// grant is the unspent part of a lease.
type grant struct {
	leaseKey
	id    string
	units int64
	until time.Time
}

// stock is what this process has and knows of one key and limit. It does no I/O.
//
// The client makes ordinary calls in these cases:
//
//   - The limit or burst is below 100, or a lease would cover fewer than 8 requests.
//   - RL.LEASE has failed within the last second.
//   - It already tracks Options.Lease.MaxKeys keys (default 10,000), or the key and limit exceed 1
//     KiB.
//   - The request has Limits, Policy, ID, IDTTL or Force.
type stock struct {
	leaseKey
	horizon time.Duration // the demand that a batch should cover

	grants   []grant // oldest first
	units    int64   // their sum
	fetching *fetch

	demand [2]float64 // units asked for in the horizon that began at since, and in the one before
	since  time.Time

	seen    Decision // the cluster's latest answer
	seenAt  time.Time
	longest time.Duration // of the validities granted
	edge    time.Time     // when the latest lease lapses, which may be the end of a window

	denyFrom           int64 // this cost and more are denied from memory until denyUntil
	denyUntil, retryAt time.Time
	singleUntil        time.Time // leases have failed; do not ask before then
}

func (s *stock) idle(now time.Time) bool { return now.Sub(s.since) >= 2*s.horizon }

// ask records demand, whether or not it will be admitted.
func (s *stock) ask(now time.Time, cost int64) {
	if now.Sub(s.since) >= s.horizon {
		if s.idle(now) {
			s.demand[0] = 0
		}
		s.demand, s.since = [2]float64{0, s.demand[0]}, now
	}
	if cost <= s.seen.Limit {
		s.demand[0] += float64(cost)
	}
}

// hot reports whether the limit and the demand are large enough to decide from memory.
func (s *stock) hot(cost int64) bool {
	return s.seen.Limit >= minLeasedLimit && max(s.demand[0], s.demand[1]) >= minBatchCalls*float64(cost)
}

// target is how many units to have in stock, or 0 if calls should go to the cluster one by one.
func (s *stock) target(now time.Time, cost int64) int64 {
	if !s.hot(cost) || now.Before(s.singleUntil) || len(s.grants) >= maxGrants {
		return 0
	}
	supply := float64(s.seen.Remaining / remainingShare)
	if s.seen.ResetAfter > 0 {
		supply += float64(s.seen.Limit-s.seen.Remaining) * float64(s.horizon) / float64(s.seen.ResetAfter)
	}
	supply = min(supply, float64(s.seen.Limit/limitShare))
	least := minBatchCalls * float64(cost)
	if supply < least {
		return 0
	}
	usable := s.edge.Sub(now)
	if usable <= 0 {
		usable = s.longest
	}
	demand := max(s.demand[0], s.demand[1]) * float64(min(usable, s.horizon)) / float64(s.horizon)
	return int64(max(least, min(demand, supply)))
}

// spend takes cost from the oldest grants, if there is enough.
func (s *stock) spend(cost int64) bool {
	if s.units < cost {
		return false
	}
	for s.units -= cost; cost > 0; {
		g := &s.grants[0]
		n := min(cost, g.units)
		if g.units, cost = g.units-n, cost-n; g.units == 0 {
			s.grants = slices.Delete(s.grants, 0, 1)
		}
	}
	return true
}

// expire removes and returns the grants that have lapsed.
func (s *stock) expire(now time.Time) (lapsed []grant) {
	for i := len(s.grants) - 1; i >= 0; i-- {
		if g := &s.grants[i]; !now.Before(g.until) {
			lapsed, s.units = append(lapsed, *g), s.units-g.units
			s.grants = slices.Delete(s.grants, i, i+1)
		}
	}
	return lapsed
}

// backOff follows an answer that found the limit exhausted. Every process then asks about
// equally often, whatever its demand, so each gets a similar share of the refill. The pause
// is too short for a bucket to fill and waste refill. jitter is from 0 to 1.
func (s *stock) backOff(cost int64, jitter float64) {
	pause := time.Duration(float64(min(s.horizon/5, s.seen.ResetAfter/4)) * (0.5 + jitter))
	pause = max(pause, s.seen.RetryAfter)
	// Returns and resets can end a long wait early.
	s.denyFrom, s.retryAt, s.denyUntil = cost, s.seenAt.Add(pause), s.seenAt.Add(min(pause, s.horizon))
}

func (s *stock) denies(now time.Time, cost int64) bool {
	return now.Before(s.denyUntil) && s.denyFrom <= cost && cost <= s.seen.Limit
}

// decision estimates the numbers from the cluster's latest answer.
func (s *stock) decision(now time.Time, allowed bool) Decision {
	d := Decision{
		Allowed: allowed, Reason: ReasonOK, Limit: s.seen.Limit,
		Remaining: min(s.seen.Limit, s.seen.Remaining+s.units), ResetAfter: max(0, s.seen.ResetAfter-now.Sub(s.seenAt)),
	}
	if !allowed {
		d.Reason, d.RetryAfter = ReasonRate, s.retryAt.Sub(now)
	}
	return d
}
