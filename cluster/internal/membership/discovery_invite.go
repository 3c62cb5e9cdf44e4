package membership

import (
	"encoding/json"
	"errors"
	"slices"
	"time"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/fsm"
)

// A platform may take all members out of DNS before it starts their replacements, which then cannot
// find the cluster. So a leader that needs nodes tells the empty ones under the name where it is.
// They then ask to join, with the same checks as if the name had led them there.

// joinTime is about how long an invited node needs to become a member.
const joinTime = 3 * time.Second

// keepInviting runs on every node with Config.Discover. It ends shortly before Retire gives up, because
// a node that has seen this cluster, and is too late to join it, would refuse to take part in a restore.
func (ms *Manager) keepInviting() {
	patience := ms.Cfg.StopTimeout - joinTime
	if ms.Cfg.FinalBackup {
		patience -= ms.Cfg.StopTimeout / 3
	}
	lastStaying := time.Now()
	for ms.Life.Sleep(env.CheckEvery) {
		var invitees []*peerview.Status
		if ms.lead.Leading() && ms.needsNodes() {
			invitees = ms.findInvitees()
		}
		if !ms.retiring.Load() {
			lastStaying = time.Now()
		} else if time.Since(lastStaying) > patience {
			return
		}
		for _, s := range invitees {
			ms.Life.Go(func() { ms.inviteUnasked(s) })
		}
	}
}

// needsNodes reports whether this leader is stopping, or too few of its voters and spares stay.
func (ms *Manager) needsNodes() bool {
	pool := ms.replica.Pool()
	if ms.retiring.Load() {
		return pool.Voters > 0
	}
	staying := 0
	for _, s := range ms.replica.Configuration().Servers {
		if pool.Has(string(s.ID)) && ms.healthy(s.ID) && !ms.peers.IsStopping(s.ID) {
			staying++
		}
	}
	return staying < pool.Voters
}

// findInvitees returns the nodes that wait for this cluster. It asks as a stranger, which leaves no mark on the others.
func (ms *Manager) findInvitees() (invitees []*peerview.Status) {
	for _, s := range ms.askNeighbours().nodes {
		if !s.Empty && !s.IsOf(ms.replica.Lineage()) {
			return nil // the empty nodes may be meant for that cluster
		}
		if sameName(s.Seeks, ms.peers.Discovered()) && ms.formats.Unreadable(*s) == nil {
			invitees = append(invitees, s)
		}
	}
	return invitees
}

// sameName reports whether two sorted lists of addresses seem to be answers for one name. That the leader's
// name has a node's address is not enough: the record may be stale, and the address now another shard's.
func sameName(a, b []string) bool {
	if min(len(a), len(b)) < partialAnswer {
		return len(a) > 0 && slices.Equal(a, b)
	}
	shared := slices.DeleteFunc(slices.Clone(a), func(addr string) bool { return !slices.Contains(b, addr) })
	return 2*len(shared) >= max(len(a), len(b))
}

func (ms *Manager) inviteUnasked(s *peerview.Status) {
	request, _ := json.Marshal(invitation{RaftID: s.RaftID, Leader: ms.Self().Peer, Unasked: true}) // cannot fail
	reply, o := ms.peers.Port.CallAnyone(s.Peer, peer.KindInvite, request, inviteTimeout)
	if o != fsm.Applied || len(reply) == 0 || reply[0] != 0 {
		ms.Log.Debug("an empty node has not accepted an invitation", "peer", s.RaftID, "address", s.Peer)
	}
}

// invitable reports whether this node waits for a cluster in which it could get a vote, and has no founder.
func (ms *Manager) invitable() bool {
	return ms.CheckFounder() == nil && !ms.hasFounder.Load() && !ms.retiring.Load()
}

// acceptUnasked adds the leader to the addresses that discover asks.
func (ms *Manager) acceptUnasked(q invitation) error {
	ms.joining.mu.Lock()
	defer ms.joining.mu.Unlock()
	if q.RaftID != ms.replica.RaftID || !ms.invitable() {
		return errors.New("this node does not wait for that cluster")
	}
	if ms.joining.leader != q.Leader {
		ms.Log.Info("invited by a leader that needs nodes", "leader", q.Leader)
	}
	ms.joining.leader = q.Leader
	return nil
}
