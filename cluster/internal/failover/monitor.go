package failover

import (
	"math/rand/v2"

	"limitd/cluster/internal/clock"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/leadership"
	"limitd/cluster/internal/peerview"
)

// Monitor watches for a leader that is alive but serves badly, and measures the outages.
type Monitor struct {
	*env.Env
	outage *outage
	trips  *roundTrips
	reach  *reachability
	slow   *slowLeader
}

// NewMonitor returns a monitor for the detector's node, which needs Watch and PingLeader to run.
func NewMonitor(d *Detector, tr *leadership.Transfers) *Monitor {
	m := &Monitor{Env: d.Env}
	m.outage = &outage{Env: d.Env, peers: d.peers, lead: d.lead, lease: d.lease, failover: d.failover, detector: d}
	m.trips = &roundTrips{Env: d.Env, replica: d.replica, peers: d.peers, detector: d}
	m.reach = &reachability{Env: d.Env, replica: d.replica, peers: d.peers, lead: d.lead, transfers: tr, trips: m.trips, detector: d}
	m.slow = &slowLeader{Env: d.Env, replica: d.replica, peers: d.peers, lead: d.lead, transfers: tr}
	return m
}

// Watch notices when calls have no leader, or a slow one. It never waits for the disk.
func (m *Monitor) Watch() {
	for range m.Life.Ticks(clock.MaxTickInterval) {
		m.outage.check()
		m.slow.check()
	}
}

// PingLeader pings as a follower, and expects pings as the leader. Its intervals are random, because
// regular ones could always miss the pauses of a CPU quota.
func (m *Monitor) PingLeader() {
	every := m.trips.scaled(pingEvery)
	for m.Life.Sleep(every/2 + rand.N(every)) {
		m.trips.measure()
		m.reach.expectPing(m.reach.lead.Leading())
	}
}

// LeaderChanged forgets the polls that the former leader did not answer.
func (m *Monitor) LeaderChanged() { m.outage.unanswered.Store(0) }

// NotePoll takes the Raft IDs that a poll has [Missed], and acts on what the other members reported.
func (m *Monitor) NotePoll(failed []string) { m.reach.notePoll(failed) }

// SlowTransfers returns how often this node has handed over because it was slow.
func (m *Monitor) SlowTransfers() uint64 { return m.slow.count.Load() }

// Describe adds the monitor's findings to this node's status.
func (m *Monitor) Describe(s *peerview.Status) {
	s.Undialable = m.reach.undialable()
	s.Slow = m.slow.isSlow()
	s.SlowLeader, s.CPULimit = m.trips.slowLeader()
}
