package cluster

import "limitd/mutant"

// Touch returns a cluster time (ns) that is not ahead of the leader's, and
// whether a denial may be answered now from the state applied here. Denials stay
// true while nothing gives capacity back, so what matters is that a reset made
// elsewhere is not missed for long: in touch, it is missed for less than a
// heartbeat timeout.
//
// A leader is in touch while a quorum has acknowledged requests that it sent less
// than a heartbeat timeout ago. A follower is in touch while the newest commit
// index that it has applied was sent less than a heartbeat timeout ago, by a
// leader that knew all that was committed before it. It also needs to know the
// time, which comes with an entry (followerclock.go).
//
// It is called for each chunk of requests: it takes no lock and allocates
// nothing.
func (n *Node) Touch() (now int64, ok bool) {
	boot := n.clock.Boot()
	if l := n.lead.Load(); l != nil {
		now, _ := l.clock.Load().at(boot, n.fsm.Time())
		return now, n.leaderInTouch(l, boot)
	}
	now, ok = n.followerTime(boot)
	if mutant.On("denial-out-of-touch") {
		return now, n.fsm.Halted() == nil
	}
	return now, ok && n.followerInTouch(boot)
}

// inTouch is Touch for who does not need the time: a follower that was just started may not
// know it for some seconds.
func (n *Node) inTouch() bool {
	boot := n.clock.Boot()
	if l := n.lead.Load(); l != nil {
		return n.leaderInTouch(l, boot)
	}
	return n.followerInTouch(boot)
}

func (n *Node) leaderInTouch(l *leadership, boot int64) bool {
	return n.fsm.Halted() == nil && !n.transferring.Load() && !n.stuck(boot) && n.acks.fresh(l.term, boot, int64(n.cfg.Heartbeat))
}

func (n *Node) followerInTouch(boot int64) bool {
	if n.fsm.Halted() != nil {
		return false
	}
	l := n.arrivals.log.Load()
	if l == nil {
		return false
	}
	limit := boot - int64(n.cfg.Heartbeat)
	for _, w := range l.wait[:l.n] {
		if w.boot <= limit {
			break
		}
		if n.hasApplied(w.commit) {
			return true
		}
	}
	return l.proven > limit
}

// hasApplied says whether the state machine has taken in everything up to a
// commit index. It never sees no-ops and barriers, so its own index may stay
// below: then it is enough that the log reaches the commit index and that the
// newest command in it is applied.
func (n *Node) hasApplied(commit uint64) bool {
	applied := n.fsm.Applied()
	if applied >= commit {
		return true
	}
	r := n.raft.Load()
	if r == nil || r.CommitIndex() < commit {
		return false
	}
	newest := n.logs.LastCommand.Load()
	return newest <= commit && applied >= newest
}
