package failover

import (
	"sync/atomic"
	"time"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/lease"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
)

// outage measures for how long this node has had no leader that could decide its calls. Raft's view
// is not enough for that: it keeps a leader that cannot be dialled, or whose disk hangs with its own.
//
// Times are those of clock.Awake, so that a pause of this process is no outage.
type outage struct {
	*env.Env
	peers    *peerview.View
	lead     *replica.LeaderState
	lease    *lease.Lease
	failover *Elections
	detector *Detector

	began      atomic.Pointer[int64] // nil: the latest check has found a leader
	unanswered atomic.Int32          // polls of the leader, in a row
}

// Leaderless returns for how long this node has had no leader that could decide its calls, or 0.
func (m *Monitor) Leaderless() time.Duration {
	began := m.outage.began.Load()
	if began == nil || m.outage.hasLeader() { // the end of an outage does not wait for a check
		return 0
	}
	return time.Duration(m.Awake.Elapsed() - *began)
}

// AwaitElection waits for at most d while the leader is lost, overdue or changing. Time without a leader
// counts against d, so there is no wait in a longer outage.
func (m *Monitor) AwaitElection(d time.Duration) {
	o := m.outage
	for end := time.Now().Add(d - m.Leaderless()); time.Now().Before(end); {
		news := o.lead.News.Next()
		if o.peers.LeaderKnown() && !o.detector.overdue.Load() {
			return
		}
		select {
		case <-news:
		case <-time.After(time.Until(end)):
		}
	}
}

func (o *outage) check() {
	// When Raft's requests stop, only a poll tells whether the leader still decides. If its disk
	// hangs, it gives up within a heartbeat timeout.
	quiet := time.Duration(o.Clock.Boot() - o.lease.LastHeard())
	if quiet > o.Cfg.Heartbeat/4 && quiet < o.Cfg.Heartbeat*5/4 && o.began.Load() == nil && !o.lead.Leading() {
		o.detector.askForPoll()
	}
	if o.hasLeader() {
		o.began.Store(nil)
	} else if o.began.Load() == nil {
		o.began.Store(new(o.Awake.Elapsed() - int64(o.noticedLate(quiet))))
	}
}

// noticedLate estimates how long ago a new outage began. A leader whose disk hangs stops its requests
// when it gives up, and a follower needs up to half a heartbeat timeout to miss them and ask.
func (o *outage) noticedLate(quiet time.Duration) time.Duration {
	leader, _ := o.peers.RemoteLeader()
	if p, ok := o.peers.PolledMember(leader); ok && !p.Status.Leads {
		return min(quiet, o.Cfg.Heartbeat/2)
	}
	return 0
}

func (o *outage) hasLeader() bool {
	leader, _ := o.peers.RemoteLeader()
	if leader == "" {
		return o.lead.Leading()
	}
	if o.failover.LeaderSilent() {
		return false
	}
	if o.unanswered.Load() >= 2 {
		return false // it answers no poll, so it would answer no call
	}
	now, heard := o.Clock.Boot(), o.lease.LastHeard()
	// No Raft requests arrive while this node waits for its disk or installs a snapshot. A later poll then decides.
	if p, ok := o.peers.PolledMember(leader); ok && p.Heard > heard+int64(o.Cfg.Heartbeat/4) {
		return p.Status.Leads && now-p.Heard < int64(max(o.Cfg.Heartbeat, 3*env.CheckEvery/2))
	}
	return now-heard < int64(o.Cfg.Heartbeat)
}

// NoteLeaderPoll records whether the leader has answered a poll.
func (m *Monitor) NoteLeaderPoll(answered bool) {
	if answered {
		m.outage.unanswered.Store(0)
	} else {
		m.outage.unanswered.Add(1)
	}
}
