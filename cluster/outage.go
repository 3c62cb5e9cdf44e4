package cluster

import (
	"sync/atomic"
	"time"

	"limitd/cluster/internal/clock"
)

// outage measures for how long this node has had no leader that could decide its calls. Raft's view
// is not enough for that: it keeps a leader that cannot be dialled, or whose disk hangs with its own.
//
// Times are those of clock.Awake, so that a pause of this process is no outage.
type outage struct {
	cfg      *Config
	clock    Clock
	awake    *clock.Awake
	peers    *peerView
	lead     *leaderState
	lease    *readLease
	failover *failover
	detector *detector

	began      atomic.Pointer[int64] // nil: the latest check has found a leader
	unanswered atomic.Int32          // polls of the leader, in a row
}

// Leaderless returns for how long this node has had no leader that could decide its calls, or 0.
func (n *Node) Leaderless() time.Duration {
	began := n.outage.began.Load()
	if began == nil || n.outage.hasLeader() { // the end of an outage does not wait for a check
		return 0
	}
	return time.Duration(n.awake.Ran() - *began)
}

func (o *outage) check() {
	// When Raft's requests stop, only a poll tells whether the leader still decides. If its disk
	// hangs, it gives up within a heartbeat timeout.
	quiet := time.Duration(o.clock.Boot() - o.lease.arrivals.heard.Load())
	if quiet > o.cfg.Heartbeat/4 && quiet < o.cfg.Heartbeat*5/4 && o.began.Load() == nil && !o.lead.leading() {
		o.detector.askForPoll()
	}
	if o.hasLeader() {
		o.began.Store(nil)
	} else if o.began.Load() == nil {
		o.began.Store(new(o.awake.Ran()))
	}
}

func (o *outage) hasLeader() bool {
	leader, _ := o.peers.remoteLeader()
	if leader == "" {
		return o.lead.leading()
	}
	if o.failover.silentTerm.Load() != 0 {
		return false
	}
	if o.unanswered.Load() >= 2 {
		return false // it answers no poll, so it would answer no call
	}
	now, heard := o.clock.Boot(), o.lease.arrivals.heard.Load()
	// No Raft requests arrive while this node waits for its disk or installs a snapshot. A later poll then decides.
	if p, ok := o.peers.polledMember(leader); ok && p.heard > heard+int64(o.cfg.Heartbeat/4) {
		return p.status.Leads && now-p.heard < int64(max(o.cfg.Heartbeat, 3*checkEvery/2))
	}
	return now-heard < int64(o.cfg.Heartbeat)
}

// notePoll records whether the leader has answered a poll.
func (o *outage) notePoll(answered bool) {
	if answered {
		o.unanswered.Store(0)
	} else {
		o.unanswered.Add(1)
	}
}
