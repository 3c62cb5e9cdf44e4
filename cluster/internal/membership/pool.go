package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/reconfig"
	"limitd/cluster/internal/replica"
	"limitd/cluster/internal/votes"
	"limitd/fsm"
)

// With Config.Voters, the leader keeps that many voters. Package votes has the rules and the terms;
// this file gives it the facts and makes its changes.

// MaxVoters is the largest Config.Voters.
const MaxVoters = votes.MaxVoters

var errBalanced = errors.New("no vote needs to move")

// InPool reports whether this node is in the pool. Where the record can be behind the configuration,
// the node goes by its own settings.
func (ms *Manager) InPool() bool {
	if ms.Cfg.Voters > 0 && !ms.Cfg.NonVoter {
		config, _ := ms.replica.NewestConfiguration()
		self, member := replica.FindServer(config.Servers, ms.replica.RaftID)
		if member && self.Suffrage == raft.Voter {
			return true // a new cluster records its voters only after a moment
		}
		if ms.lease.Lag() < 0 && ms.replica.FSM.Applied() < config.Index {
			return true // it has not applied its log since it started
		}
	}
	return ms.replica.Pool().Has(ms.replica.RaftID)
}

// currentPool returns the pool as the leader should store it for the configuration base.
func (ms *Manager) currentPool(base replica.Configuration) votes.Pool {
	stored := ms.replica.Pool()
	pool := votes.Pool{Voters: stored.Voters}
	if ms.formats.Level() >= fsm.VersionSpares && ms.votersShareSetting(base) {
		pool.Voters = ms.Cfg.Voters
	}
	if pool.Voters == 0 {
		return pool
	}
	for _, s := range base.Servers {
		if s.Suffrage == raft.Voter || stored.Has(string(s.ID)) {
			pool.Members = append(pool.Members, string(s.ID))
		}
	}
	return pool
}

// votersShareSetting reports whether all reachable voters have this node's Config.Voters. Until
// then the stored number stays, so that it does not change with each leader during a rolling update.
// To turn the setting off, the spares must agree too, because they have passed as replacements.
func (ms *Manager) votersShareSetting(base replica.Configuration) bool {
	for _, s := range base.Servers {
		counts := s.Suffrage == raft.Voter || (ms.Cfg.Voters == 0 && ms.replica.IsSpare(s))
		if !counts || s.ID == ms.replica.ServerID() || !ms.healthy(s.ID) {
			continue
		}
		if p, ok := ms.peers.PolledMember(s.ID); !ok || p.Status.Voters != ms.Cfg.Voters {
			return false
		}
	}
	return true
}

// checkKeepsVoters returns why a node with Config.Discover must not join that leader. It would become a
// further voter and pass as healthy, and the quorum would go with the nodes that the platform then stops.
func (ms *Manager) checkKeepsVoters(leader *peerview.Status) error {
	keeps := leader.Voters // all that 0.6.0 says
	if leader.KeepsVoters != nil {
		keeps = *leader.KeepsVoters
	}
	if keeps > 0 || ms.Cfg.Discover == nil || ms.Cfg.NonVoter {
		return nil
	}
	return fmt.Errorf("the cluster would not move the votes of nodes that stop: restart its members one at a time with --voters %d", ms.Cfg.Voters)
}

// CriticalZone returns a zone whose failure would take the quorum with it, or "".
func (ms *Manager) CriticalZone() string {
	var zones []string
	for _, s := range replica.Voters(ms.replica.Configuration().Servers) {
		zones = append(zones, ms.peers.Zone(s.ID))
	}
	return votes.CriticalZone(zones)
}

// storePool commits the pool if it has changed. The caller holds ms.changing.
func (ms *Manager) storePool(pool votes.Pool) error {
	if pool.Equal(ms.replica.Pool()) {
		return nil
	}
	if ms.proposer.Write(pool.Effect()) != fsm.Applied {
		return reconfig.Later("the leader changed")
	}
	return nil
}

// enterPool records a node before it is added, so that no crash leaves it a non-voter for good.
func (ms *Manager) enterPool(pool votes.Pool, raftID string) error {
	if len(pool.Members) >= votes.MaxPool {
		return reconfig.NotNow("the cluster has %d voters and spares, which is the limit", votes.MaxPool)
	}
	pool.Members = append(pool.Members, raftID)
	return ms.storePool(pool)
}

// leavePool keeps the leader from promoting a member that an operator demotes.
func (ms *Manager) leavePool(base replica.Configuration, s raft.Server) error {
	pool := ms.currentPool(base)
	pool.Members = slices.DeleteFunc(pool.Members, func(id string) bool { return id == string(s.ID) })
	return ms.storePool(pool)
}

// keepVoters runs on every node until it stops.
func (ms *Manager) keepVoters() {
	logged := ""
	for ms.Life.Sleep(env.CheckEvery) {
		if ms.replica.Raft() == nil || (ms.Cfg.Voters == 0 && ms.replica.Pool().Voters == 0) {
			continue
		}
		ms.noteAbsences()
		var err error
		for err == nil && ms.lead.Leading() {
			ctx, cancel := ms.Awake.Timeout(attemptTime)
			err = ms.makeChange(ctx, reconfig.Change{Op: changeBalance})
			cancel()
		}
		if err != nil && err != errBalanced && !errors.Is(err, reconfig.ErrNotNow) && err.Error() != logged {
			logged = err.Error()
			ms.Log.Info("cannot move a vote yet", "reason", err)
		}
	}
}

// balance makes one step on the leader, or returns errBalanced.
func (ms *Manager) balance(ctx context.Context, base replica.Configuration) error {
	pool := ms.currentPool(base)
	if err := ms.storePool(pool); err != nil {
		return err
	}
	var members []votes.Member
	for _, s := range base.Servers {
		if pool.Has(string(s.ID)) {
			members = append(members, ms.describe(s))
		}
	}
	step := votes.Next(pool.Voters, members)
	s, _ := replica.FindServer(base.Servers, step.ID)
	err := errBalanced
	switch step.Action {
	case votes.Promote:
		err = ms.promote(ctx, base, s, reconfig.Change{Op: reconfig.ChangePromote})
	case votes.Demote:
		err = ms.takeOut(ctx, base, s, reconfig.Change{Op: changeToSpare})
	case votes.Remove:
		err = ms.takeOut(ctx, base, s, reconfig.Change{Op: reconfig.ChangeRemove})
	}
	if err == nil {
		ms.Log.Info("changed the membership to keep the voters", "action", step.Action, "peer", s.ID, "reason", step.Reason, "voters", pool.Voters)
	}
	return err
}

// describe returns what the leader knows of a member.
func (ms *Manager) describe(s raft.Server) votes.Member {
	m := votes.Member{ID: string(s.ID), Zone: ms.peers.Zone(s.ID), Voter: s.Suffrage == raft.Voter, Reachable: ms.healthy(s.ID), Preferred: s.ID == ms.promoted}
	if s.ID == ms.replica.ServerID() {
		m.Leader = true
		m.CaughtUp = true
		m.Stopping = ms.retiring.Load()
		m.Overdue = ms.overdue.Load()
		return m
	}
	p, polled := ms.peers.PolledMember(s.ID)
	m.Stopping = ms.peers.IsStopping(s.ID)
	m.CaughtUp = polled && p.Status.Current && ms.shortOf(s.ID) == ""
	m.Overdue = polled && p.Status.Overdue
	m.Absent = ms.absent(s.ID)
	return m
}

// absences holds since when each member has been unreachable, by the boot clock. Followers keep
// it too, so that a change of leader does not begin the wait again.
type absences struct {
	mu    sync.Mutex
	since map[raft.ServerID]int64
}

func (ms *Manager) noteAbsences() {
	reachable := ms.peers.HeardLately
	if ms.lead.Leading() {
		reachable = ms.healthy // a member whose disk hangs still answers polls
	}
	a := &ms.absences
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.since
	a.since = map[raft.ServerID]int64{}
	for _, s := range ms.replica.Configuration().Servers {
		if reachable(s.ID) {
			continue
		}
		since, known := before[s.ID]
		if !known {
			since = ms.Clock.Boot()
		}
		a.since[s.ID] = since
	}
}

// absent returns, on the leader, for how long a member has been unreachable. A new leader first gives
// all members time to answer, because it may be the one that was cut off.
func (ms *Manager) absent(id raft.ServerID) time.Duration {
	now, reign := ms.Clock.Boot(), ms.lead.Active()
	if reign == nil || now-reign.Since < 2*int64(ms.Cfg.Heartbeat) || ms.healthy(id) {
		return 0
	}
	ms.absences.mu.Lock()
	defer ms.absences.mu.Unlock()
	if since, ok := ms.absences.since[id]; ok {
		return time.Duration(now - since)
	}
	return 0
}
