package limiter

import (
	"sync"

	"limitd/fsm"
	"limitd/internal/policy"
)

// maxFallback bounds the memory of the counters for on_error = "local". They start afresh
// when they reach it.
const maxFallback = 64 << 20

// fallback holds this node's own counters for policies with on_error = "local".
type fallback struct {
	mu    sync.Mutex
	local *Offline
}

// degrade answers the checks that the cluster could not decide, if their policy allows it.
// It uses the document, overrides and signals that this node has applied.
func (l *Limiter) degrade(calls []Call) {
	for i := range calls {
		c := &calls[i]
		if c.Op != Check || c.Status != ClusterDown && c.Status != TryAgain && c.Status != InDoubt {
			continue
		}
		applied, k := l.reader(), c.Body.Check
		p := applied.document().Policies[string(k.Policy)]
		if p == nil || p.OnError == policy.FailClosed {
			continue
		}
		if err := c.plan(p); err != nil {
			c.fail(Invalid, "ERR "+err.Error()+"; not charged")
			continue
		}
		// Cluster time stands still without a leader, so the date comes from this node.
		now := l.start.UnixNano() + l.now()
		if p.OnError == policy.FailLocal {
			l.decideLocally(c, applied, now)
		} else {
			c.Status, c.At, k.Version, k.Headers = OK, now, applied.version, p.Headers
			applied.summarise(c, nil)
		}
		for j := range k.Items {
			k.Items[j].Reason = policy.Degraded
		}
		c.concludeCheck()
	}
}

func (l *Limiter) decideLocally(c *Call, applied *round, now int64) {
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
	f.local.begin(now)
	r := f.local.r
	r.system, r.doc, r.version, r.share = applied.system, applied.doc, applied.version, int64(voters)
	f.local.decide(c)
	r.system = nil // it must not keep a replaced table alive
}
