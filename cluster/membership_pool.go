package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/votes"
	"limitd/fsm"
)

// With Config.Voters, the leader keeps that many voters. Package votes has the rules and the terms;
// this file gives it the facts and makes its changes.

// MaxVoters is the largest Config.Voters.
const MaxVoters = votes.MaxVoters

// changeBalance makes the next step of votes.Next. Only the leader itself asks for it.
const changeBalance ChangeOp = "balance"

var errBalanced = errors.New("no vote needs to move")

// pool is the applied record. A backup can bring one into a cluster whose level is too low to keep it up to date.
func (rp *replica) pool() votes.Pool {
	if rp.logs.Level.Get() < fsm.VersionSpares {
		return votes.Pool{}
	}
	return votes.Load(rp.fsm.Table())
}

func (rp *replica) isSpare(s raft.Server) bool {
	return s.Suffrage != raft.Voter && rp.pool().Has(string(s.ID))
}

// inPool reports whether this node is in the pool. Where the record can be behind the configuration,
// the node goes by its own settings.
func (ms *membership) inPool() bool {
	if ms.cfg.Voters > 0 && !ms.cfg.NonVoter {
		config, _ := ms.replica.newestConfiguration()
		self, member := findServer(config.servers, ms.replica.raftID)
		if member && self.Suffrage == raft.Voter {
			return true // a new cluster records its voters only after a moment
		}
		if ms.lease.lag() < 0 && ms.replica.fsm.Applied() < config.index {
			return true // it has not applied its log since it started
		}
	}
	return ms.replica.pool().Has(ms.replica.raftID)
}

// currentPool returns the pool as the leader should store it for the configuration base.
func (ms *membership) currentPool(base indexedConfiguration) votes.Pool {
	stored := ms.replica.pool()
	pool := votes.Pool{Voters: stored.Voters}
	if ms.formats.level() >= fsm.VersionSpares && ms.votersShareSetting(base) {
		pool.Voters = ms.cfg.Voters
	}
	if pool.Voters == 0 {
		return pool
	}
	for _, s := range base.servers {
		if s.Suffrage == raft.Voter || stored.Has(string(s.ID)) {
			pool.Members = append(pool.Members, string(s.ID))
		}
	}
	return pool
}

// votersShareSetting reports whether all reachable voters have this node's Config.Voters. Until
// then the stored number stays, so that it does not change with each leader during a rolling update.
// To turn the setting off, the spares must agree too, because they have passed as replacements.
func (ms *membership) votersShareSetting(base indexedConfiguration) bool {
	for _, s := range base.servers {
		counts := s.Suffrage == raft.Voter || (ms.cfg.Voters == 0 && ms.replica.isSpare(s))
		if !counts || s.ID == ms.replica.serverID() || !ms.healthy(s.ID) {
			continue
		}
		if p, ok := ms.peers.polledMember(s.ID); !ok || p.status.Voters != ms.cfg.Voters {
			return false
		}
	}
	return true
}

// checkKeepsVoters returns why a node with Config.Discover must not join that leader. It would become a
// further voter and pass as healthy, and the quorum would go with the nodes that the platform then stops.
func (ms *membership) checkKeepsVoters(leader *peerStatus) error {
	keeps := leader.Voters // all that 0.6.0 says
	if leader.KeepsVoters != nil {
		keeps = *leader.KeepsVoters
	}
	if keeps > 0 || ms.cfg.Discover == nil || ms.cfg.NonVoter {
		return nil
	}
	return fmt.Errorf("the cluster would not move the votes of nodes that stop: restart its members one at a time with --voters %d", ms.cfg.Voters)
}

// criticalZone returns a zone whose failure would take the quorum with it, or "".
func (ms *membership) criticalZone() string {
	var zones []string
	for _, s := range voters(ms.replica.configuration().Servers) {
		zones = append(zones, ms.peers.zone(s.ID))
	}
	return votes.CriticalZone(zones)
}

// storePool commits the pool if it has changed. The caller holds ms.changing.
func (ms *membership) storePool(pool votes.Pool) error {
	if pool.Equal(ms.replica.pool()) {
		return nil
	}
	if ms.proposer.write(pool.Effect()) != fsm.Applied {
		return passing("the leader changed")
	}
	return nil
}

// enterPool records a node before it is added, so that no crash leaves it a non-voter for good.
func (ms *membership) enterPool(pool votes.Pool, raftID string) error {
	if len(pool.Members) >= votes.MaxPool {
		return notNow("the cluster has %d voters and spares, which is the limit", votes.MaxPool)
	}
	pool.Members = append(pool.Members, raftID)
	return ms.storePool(pool)
}

// leavePool keeps the leader from promoting a member that an operator demotes.
func (ms *membership) leavePool(base indexedConfiguration, s raft.Server) error {
	pool := ms.currentPool(base)
	pool.Members = slices.DeleteFunc(pool.Members, func(id string) bool { return id == string(s.ID) })
	return ms.storePool(pool)
}

// keepVoters runs on every node until it stops.
func (ms *membership) keepVoters() {
	logged := ""
	for sleep(checkEvery, ms.life.stopping) {
		if ms.replica.raft.Load() == nil || (ms.cfg.Voters == 0 && ms.replica.pool().Voters == 0) {
			continue
		}
		ms.noteAbsences()
		var err error
		for err == nil && ms.lead.leading() {
			ctx, cancel := ms.awake.Timeout(attemptTime)
			err = ms.makeChange(ctx, Change{Op: changeBalance})
			cancel()
		}
		if err != nil && err != errBalanced && !errors.Is(err, ErrNotNow) && err.Error() != logged {
			logged = err.Error()
			ms.log.Info("cannot move a vote yet", "reason", err)
		}
	}
}

// balance makes one step on the leader, or returns errBalanced.
func (ms *membership) balance(ctx context.Context, base indexedConfiguration) error {
	pool := ms.currentPool(base)
	if err := ms.storePool(pool); err != nil {
		return err
	}
	var members []votes.Member
	for _, s := range base.servers {
		if pool.Has(string(s.ID)) {
			members = append(members, ms.describe(s))
		}
	}
	step := votes.Next(pool.Voters, members)
	s, _ := findServer(base.servers, step.ID)
	err := errBalanced
	switch step.Action {
	case votes.Promote:
		err = ms.promote(ctx, base, s, Change{Op: ChangePromote})
	case votes.Demote:
		err = ms.takeOut(ctx, base, s, Change{Op: ChangeDemote, toSpare: true})
	case votes.Remove:
		err = ms.takeOut(ctx, base, s, Change{Op: ChangeRemove})
	}
	if err == nil {
		ms.log.Info("changed the membership to keep the voters", "action", step.Action, "peer", s.ID, "reason", step.Reason, "voters", pool.Voters)
	}
	return err
}

// describe returns what the leader knows of a member.
func (ms *membership) describe(s raft.Server) votes.Member {
	m := votes.Member{ID: string(s.ID), Zone: ms.peers.zone(s.ID), Voter: s.Suffrage == raft.Voter, Reachable: ms.healthy(s.ID), Preferred: s.ID == ms.promoted}
	if s.ID == ms.replica.serverID() {
		m.Leader = true
		m.CaughtUp = true
		m.Stopping = ms.life.retiring.Load()
		m.Overdue = ms.life.overdue.Load()
		return m
	}
	p, polled := ms.peers.polledMember(s.ID)
	m.Stopping = ms.peers.isStopping(s.ID)
	m.CaughtUp = polled && p.status.Current && ms.shortOf(s.ID) == ""
	m.Overdue = polled && p.status.Overdue
	m.Absent = ms.absent(s.ID)
	return m
}

// absences holds since when each member has been unreachable, by the boot clock. Followers keep
// it too, so that a change of leader does not begin the wait again.
type absences struct {
	mu    sync.Mutex
	since map[raft.ServerID]int64
}

func (ms *membership) noteAbsences() {
	reachable := ms.peers.heardLately
	if ms.lead.leading() {
		reachable = ms.healthy // a member whose disk hangs still answers polls
	}
	a := &ms.absences
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.since
	a.since = map[raft.ServerID]int64{}
	for _, s := range ms.replica.configuration().Servers {
		if reachable(s.ID) {
			continue
		}
		since, known := before[s.ID]
		if !known {
			since = ms.clock.Boot()
		}
		a.since[s.ID] = since
	}
}

// absent returns, on the leader, for how long a member has been unreachable. A new leader first gives
// all members time to answer, because it may be the one that was cut off.
func (ms *membership) absent(id raft.ServerID) time.Duration {
	now, reign := ms.clock.Boot(), ms.lead.reign()
	if reign == nil || now-reign.since < 2*int64(ms.cfg.Heartbeat) || ms.healthy(id) {
		return 0
	}
	ms.absences.mu.Lock()
	defer ms.absences.mu.Unlock()
	if since, ok := ms.absences.since[id]; ok {
		return time.Duration(now - since)
	}
	return 0
}
