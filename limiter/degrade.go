package limiter

import (
	"sync"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
)

// maxFallback bounds the memory of the counters for on_error = "local". They start afresh
// when they reach it.
const maxFallback = 64 << 20

// fallback is what a node needs to decide checks without the cluster.
type fallback struct {
	mu    sync.Mutex
	local *Offline // the counters for on_error = "local"

	clusterTime, seenAt int64 // the latest cluster time that this node has seen, and when, by Limiter.now
}

// undecided reports whether a valid call failed because the cluster was unavailable or full.
func (s Status) undecided() bool {
	switch s {
	case TryAgain, InDoubt, ClusterDown, Busy, Loading, OOM, IDsFull, HoldsFull:
		return true
	}
	return false
}

// degrade answers the checks that the cluster could not decide, if their policy allows it.
func (l *Limiter) degrade(calls []Call) {
	for i := range calls {
		if c := &calls[i]; c.Op == Check && c.Status.undecided() {
			l.degradeCheck(c)
		}
	}
}

// degradeCheck uses the document, overrides, blocks and signals that this node has applied.
func (l *Limiter) degradeCheck(c *Call) {
	applied, k := new(Chunk).reader(l, l.f.Table(), l.estimateTime(), l.f.State().Offset), c.Body.Check
	p := applied.document().Policies[string(k.Policy)]
	if p == nil || p.OnError == policy.FailClosed {
		return
	}
	mayHold := c.Status == InDoubt && c.Reserves()
	c.fail(OK, "")
	applied.peekCheck(c)
	if c.Status != OK {
		return
	}
	applied.summarise(c, (*step).firmDenial)
	if !k.Allowed {
		return
	}
	// Cluster time stands still without a leader, so the date comes from this node.
	c.At = l.start.UnixNano() + l.now()
	if p.OnError == policy.FailLocal {
		l.decideLocally(c, applied)
	}
	for j := range k.Items {
		k.Items[j].Reason = policy.Degraded
	}
	c.concludeCheck()
	switch {
	case !mayHold:
	case c.Status == OK && k.Allowed:
		l.abandon(c)
	default: // a denial would say that nothing is held and the name is free
		c.fail(InDoubt, "")
	}
}

// firmDenial returns the step's denial if it holds whatever has been charged meanwhile: a
// ban, a block, or a cost that can never pass.
func (s *step) firmDenial() *Result {
	if x := &s.before; !x.Allowed && (x.RetryAfter == algo.Never || x.Reason == policy.Blocked) {
		return x
	}
	return &unlimited
}

// estimateTime returns a lower bound of cluster time that keeps advancing without a leader,
// so that bans and blocks still end.
func (l *Limiter) estimateTime() int64 {
	f, seen, now := &l.fallback, l.looksAt(), l.now()
	f.mu.Lock()
	defer f.mu.Unlock()
	if seen > f.clusterTime {
		f.clusterTime, f.seenAt = seen, now
	}
	return f.clusterTime + now - f.seenAt
}

func (l *Limiter) decideLocally(c *Call, applied *round) {
	voters := 1
	if l.cfg.Voters != nil {
		voters = max(1, l.cfg.Voters())
	}
	f := &l.fallback
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.local == nil || f.local.f.Table().Used() > maxFallback {
		f.local = &Offline{r: l.newRound(), f: fsm.New(nil)}
	}
	f.local.begin(c.At)
	r := f.local.r
	r.system, r.doc, r.version, r.share = applied.system, applied.doc, applied.version, int64(voters)
	f.local.decide(c)
	r.system = nil // it must not keep a replaced table alive
}
