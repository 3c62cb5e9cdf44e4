package sim

import (
	"context"
	"fmt"
	"sync"
	"time"

	"limitd/algo"
	protocol "limitd/internal/proxy/link"
)

// The times by which a proxy's errors are judged. They are promises, and so do not follow its own timers.
const (
	// findLeader is how long a proxy may take to use a new leader, and findNode to reach a node that has returned.
	findLeader, findNode = time.Second, 2 * time.Second
	// fullWait is how long a call waits for a leader, by P10. It may fail sooner in an outage that is leastWait
	// old. The difference allows for the nodes' estimate of its start.
	fullWait, leastWait = 2100 * time.Millisecond, 1800 * time.Millisecond
)

// witness writes at the leader ten times a second, and so knows when a proxy could have had an answer.
type witness struct {
	mu          sync.Mutex
	leader      *process  // has promptly decided all its writes
	first, last time.Time // of those
	// settled says, by host, when the leader was last found to have served for so long that even an idle proxy knew it.
	settled map[string]time.Time
}

const witnessEvery = 100 * time.Millisecond

func (wt *witness) run(ctx context.Context, w *world) {
	limit, _ := algo.NewThrottle(1000, 1000, 1)
	for ; ctx.Err() == nil; time.Sleep(witnessEvery) {
		m, began := w.leader(), time.Now()
		if m != nil && w.clients.probe(m, key{"witness", limit}) == nil && time.Since(began) < witnessEvery/2 {
			wt.note(m.up())
		}
	}
}

func (wt *witness) note(leader *process) {
	wt.mu.Lock()
	defer wt.mu.Unlock()
	if leader != wt.leader || time.Since(wt.last) > witnessEvery*3/2 {
		wt.leader, wt.first = leader, time.Now()
	}
	wt.last = time.Now()
	for _, host := range proxyHosts {
		notice := time.Duration(0)
		if host != busyHost {
			notice = protocol.ProbePeriod
		}
		if wt.serves(host, notice) {
			wt.settled[host] = wt.last
		}
	}
}

// serves reports whether a proxy has had the time to find a leader that works, and more. It needs wt.mu.
func (wt *witness) serves(host string, more time.Duration) bool {
	p := wt.leader
	if p == nil || p.ending.Load() || !p.leads() || time.Since(wt.last) > witnessEvery*3/2 {
		return false
	}
	return p.reachable(host, findNode+more) && time.Since(wt.first) >= findLeader+more
}

// objection returns why a proxy may not now fail a call that was sent at a time, or "". answered is s.answered at
// that time: a later answer cannot recall a last attempt that is under way.
func (wt *witness) objection(s *sidecar, sent, answered time.Time) string {
	wt.mu.Lock()
	defer wt.mu.Unlock()
	host := s.nic.host.addr
	if wt.serves(host, 0) {
		return fmt.Sprintf("%s has served for %s", wt.leader.name, time.Since(wt.first))
	}
	if time.Since(sent) >= fullWait {
		return ""
	}
	if ago := time.Since(answered); ago < leastWait {
		return fmt.Sprintf("it answered a call of only %s ago", ago)
	}
	// A frozen proxy can miss the end of an outage. One that has lost most nodes takes a survivor's word for its start.
	if ago := time.Since(wt.settled[host]); ago < leastWait && host != frozenHost && s.w.reachesMost(host) {
		return fmt.Sprintf("a leader served only %s ago", ago)
	}
	return ""
}

// reachable reports whether a process, which may be nil, has been running and reachable from a host for d.
func (p *process) reachable(host string, d time.Duration) bool {
	return p != nil && time.Since(p.began) >= d && p.m.w.net.healthyFor(host, p.m.member.Peer, d)
}

// reachesMost reports whether even an idle proxy has found most nodes.
func (w *world) reachesMost(host string) bool {
	all, reached := w.inUse(), 0
	for _, m := range all {
		if m.up().reachable(host, findNode+protocol.ProbePeriod) {
			reached++
		}
	}
	return 2*reached > len(all)
}
