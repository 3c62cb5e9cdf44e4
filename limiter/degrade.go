package limiter

import (
	"slices"
	"sync"
	"time"

	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/engine"
	"limitd/limiter/internal/scripting"
)

// degrade answers the checks that the cluster could not decide, if their policy allows it.
func (l *Limiter) degrade(calls []Call) {
	for i := range calls {
		c := &calls[i]
		if c.Op != Check || !call.Undecided(c.Status) {
			continue
		}
		if l.node.Starting() { // its snapshot may be old, and the cluster is probably well
			return
		}
		cancel := l.engine.Degrade(c, engine.Outage{Now: l.estimateTime(), Date: l.clock.Start.UnixNano() + l.clock.Now(), Voters: l.cfg.Voters})
		l.stats.degraded.Add(oneIf(c.Status == OK))
		if cancel == nil {
			continue
		}
		select {
		case l.orphans <- cancel:
		default:
		}
	}
}

// answerScriptLoads answers SCRIPT LOAD in an outage, if the cluster already has the script. Some libraries
// never recover from an error at their start, and then limit nothing.
func (l *Limiter) answerScriptLoads(chunk *Chunk, calls []Call) {
	for i := range calls {
		c := &calls[i]
		if !call.Unanswered(c) || !call.IsCommand(c, CommandScriptLoad) || !call.Runnable(c) {
			continue
		}
		if l.cfg.NoScripts || !l.sender.InOutage(chunk.Attempt) {
			return
		}
		if sha, ok := scripting.Loaded(l.f.Table(), c.Body.Args[1]); ok {
			call.SetError(c, nil)
			c.Body.Reply = data.Bulk(sha)
		}
	}
}

// lastSeen is the latest cluster time that this node has seen, and when, by Limiter.clock.
type lastSeen struct {
	mu                  sync.Mutex
	clusterTime, seenAt int64
}

// estimateTime returns a lower bound of cluster time that keeps advancing without a leader,
// so that bans and blocks still end.
func (l *Limiter) estimateTime() int64 {
	f, seen, now := &l.lastSeen, l.looksAt(), l.clock.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	if seen > f.clusterTime {
		f.clusterTime, f.seenAt = seen, now
	}
	return f.clusterTime + now - f.seenAt
}

// A degraded admission tells its caller that there is no hold to settle. If the check was in
// doubt, the cluster may create one all the same, so the node cancels it when it can.

const (
	maxOrphans   = 10_000 // any further holds are left to expire
	abandonBatch = 256
	abandonPause = 50 * time.Millisecond
)

// runAbandons sends the queued cancellations until the cluster has decided them, or until Close.
func (l *Limiter) runAbandons() {
	defer l.stopped.Done()
	var chunk Chunk
	for {
		var next <-chan *Call
		var retry <-chan time.Time
		if len(chunk.Calls) == 0 {
			next = l.orphans
		} else {
			retry = time.After(abandonPause)
		}
		select {
		case <-l.stop:
			return
		case c := <-next:
			chunk.Calls = append(chunk.Calls, *c)
		case <-retry:
		}
		for len(l.orphans) > 0 && len(chunk.Calls) < abandonBatch {
			chunk.Calls = append(chunk.Calls, *<-l.orphans)
		}
		l.answer(&chunk)
		chunk.Calls = slices.DeleteFunc(chunk.Calls, func(c Call) bool { return !call.Undecided(c.Status) })
	}
}
