package traffic

import (
	"time"

	"limitd/algo"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/counter"
)

// A key's record does not say what its limit is, because each call brings that. So a node caches
// the limits of recent calls, each with its run of denials.

const (
	// denialsLinger is how long after the last denial's wait a run of denials ends.
	denialsLinger = int64(10 * time.Second)

	limitSets = 4096
	limitWays = 8
)

// limitCache is set-associative, and all limits of a key are in one set.
type limitCache [limitSets][limitWays]LastLimit

// LastLimit is a limit that was recently applied to a key.
type LastLimit struct {
	Limit algo.Limit
	Cost  int64 // of the last call
	At    int64 // of the last call

	deniedSince, deniedUntil int64  // the run of denials
	hash                     uint64 // of the key
}

// DeniedSince returns when the key's run of denials began, and whether it goes on. v is what a call would get now.
func (l *LastLimit) DeniedSince(v *algo.Verdict, now int64) (int64, bool) {
	return l.deniedSince, now < l.deniedUntil && !hasRecovered(v)
}

// hasRecovered reports whether a verdict ends a run of denials. A caller who sends too much is still
// admitted now and then, so it takes half of the limit.
func hasRecovered(v *algo.Verdict) bool { return v.Allowed && v.Remaining >= (v.Limit+1)/2 }

// RecordInScript notes a call that a script has made. Its key has been counted with the script.
func (k *Keys) RecordInScript(c *call.Call, now int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.noteLimits(c, now)
}

func (k *Keys) noteLimits(c *call.Call, now int64) {
	if c.Status != call.OK || c.Peek || c.Repeated {
		return
	}
	switch c.Op {
	case call.Take:
		k.noteLimit(hashOf(c.NS, c.Key), &c.Limit, c.Cost, &c.Verdict, now)
	case call.Lease: // it takes what there is
		k.noteLimit(hashOf(c.NS, c.Key), &c.Limit, 1, &c.Verdict, now)
	case call.TakeAll:
		for i := range c.Parts {
			p := &c.Parts[i]
			k.noteLimit(hashOf(c.NS, p.Key), &p.Limit, p.Cost, &p.Verdict, now)
		}
	case call.Exec:
		subs := call.SubCalls(c)
		for i := range subs {
			k.noteLimits(&subs[i], now)
		}
	}
}

func (k *Keys) noteLimit(hash uint64, limit *algo.Limit, cost int64, v *algo.Verdict, now int64) {
	if cost <= 0 {
		return
	}
	if k.limits == nil {
		k.limits = &limitCache{}
	}
	l := k.limits.entry(hash, limit)
	l.Limit = *limit
	l.Cost = cost
	l.At = now
	if hasRecovered(v) {
		l.deniedUntil = 0
	}
	if v.Allowed {
		return
	}
	if now >= l.deniedUntil {
		l.deniedSince = now
	}
	l.deniedUntil = now + max(0, v.RetryAfter) + denialsLinger
}

// entry finds the entry for a key's limit, or else clears the one whose last call or run of denials is oldest.
func (c *limitCache) entry(hash uint64, limit *algo.Limit) *LastLimit {
	set := &c[hash%limitSets]
	oldest := &set[0]
	for i := range set {
		l := &set[i]
		if l.Cost == 0 { // unused, like all that follow
			oldest = l
			break
		}
		if l.hash == hash && (l.Limit == *limit || counter.Same(l.Limit, *limit)) {
			return l
		}
		if max(l.At, l.deniedUntil) < max(oldest.At, oldest.deniedUntil) {
			oldest = l
		}
	}
	*oldest = LastLimit{hash: hash}
	return oldest
}

// Limits returns the limits that this node remembers of a key.
func (k *Keys) Limits(ns uint8, key []byte) (found []LastLimit) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.limits == nil {
		return nil
	}
	hash := hashOf(ns, key)
	for _, l := range &k.limits[hash%limitSets] {
		if l.Cost != 0 && l.hash == hash {
			found = append(found, l)
		}
	}
	return found
}
