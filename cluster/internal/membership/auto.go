package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/reconfig"
	"limitd/cluster/internal/replica"
	"limitd/cluster/internal/votes"
)

// autoJoin amends the decision of an empty node with Config.AutoJoin: where a cluster exists
// without it, it asks to be added instead of waiting for an operator.
func (ms *Manager) autoJoin(d bootDecision) bootDecision {
	if h := ms.caller.Load(); h != nil && d.action == bootCreate {
		return bootDecision{reason: fmt.Sprintf("all listed nodes are empty, but %s has a cluster: refusing to bootstrap a second one; add that node to --peers", h.RaftID)}
	}
	if d.action != bootRefuse && !d.outside {
		return d
	}
	// The marker keeps this node from ever bootstrapping, even after a restart.
	err := ms.joining.begin(ms.Cfg.NonVoter)
	if err == nil {
		var addrs []string
		for _, m := range ms.Cfg.Members {
			addrs = append(addrs, m.Peer)
		}
		err = ms.askToJoin(addrs)
	}
	if err != nil {
		return bootDecision{reason: "cannot join yet: " + err.Error()}
	}
	return bootDecision{reason: "this node is being added"}
}

// askToJoin finds the leader through the nodes at addrs and sends it a changeRejoin. It calls
// as a guest, because members refuse an empty node that has a member's name.
func (ms *Manager) askToJoin(addrs []string) error {
	self, port := ms.Self(), ms.peers.Port
	for i := 0; i < len(addrs) && !ms.Life.IsStopping(); i++ {
		if addrs[i] == self.Peer {
			continue
		}
		reply, _ := port.CallAsGuest(addrs[i], peer.KindStatus, nil, pollTimeout)
		s, err := peerview.ParseStatus(reply)
		if err != nil {
			continue
		}
		ms.peers.NotePolled(s) // so that this node can name the members to an operator
		if s.Leads {
			if err := ms.checkKeepsVoters(&s); err != nil {
				return err
			}
			c := reconfig.Change{Op: changeRejoin, ID: ms.replica.RaftID, Peer: self.Peer, NonVoter: ms.Cfg.NonVoter}
			return sendChange(port.CallAsGuest, s.RaftID, addrs[i], c, attemptTime)
		}
		for _, sv := range s.Servers {
			if !slices.Contains(addrs, sv.Peer) {
				addrs = append(addrs, sv.Peer)
			}
		}
	}
	ms.joining.into.Store(nil) // the invitation of a leader that has gone would keep this node from a recovered cluster
	return errors.New("the cluster has no reachable leader; if a majority has lost its data, keep the survivors running and see `limitd cluster recover`")
}

// rejoin makes a changeRejoin on the leader. It removes a member only after finding the empty
// node at that member's address, or at the one that is listed for a member that does not answer.
// In a cluster that keeps its voters, it is enough that the member has been unreachable for a while.
// So a node that reuses a name cannot evict a running member.
func (ms *Manager) rejoin(ctx context.Context, base replica.Configuration, c reconfig.Change) error {
	if err := ms.checkPeerAddress(c.Peer); err != nil {
		return err
	}
	if !c.NonVoter {
		ms.applicants.note(datadir.NodeID(c.ID), "", ms.Clock.Boot())
	}
	old, ok := replica.FindServer(base.Servers, datadir.NodeID(c.ID))
	if !ok && ms.replica.Pool().Voters > 0 {
		old, ok = replica.FindServer(base.Servers, ms.replica.Lookup(c.Peer)) // a platform reuses addresses under new names
	}
	if !ok || string(old.ID) == c.ID {
		return ms.takeIn(ctx, base, c)
	}
	listed, _ := env.FindMember(ms.Cfg.Members, replica.NodeID(old))
	switch {
	case ms.emptyNodeAt(ms.replica.AddressOf(old), c.ID):
	case ms.healthy(old.ID):
		return fmt.Errorf("%s is already a member, and runs at %s: give this node an empty data directory and another ID, as in --peers NAME=%s", replica.NodeID(old), ms.whereIs(old), c.Peer)
	case ms.absent(old.ID) >= votes.ReplaceAfter: // a namesake at a new address
	case listed.Peer != c.Peer || listed.NamedByIP() || !ms.emptyNodeAt(c.Peer, c.ID):
		return alreadyMember(old)
	}
	if err := ms.takeOut(ctx, base, old, reconfig.Change{Op: reconfig.ChangeRemove}); err != nil {
		return err
	}
	ms.Log.Warn("removed a member that lost its data directory", "peer", old.ID, "replacement", c.ID)
	return reconfig.Later("the old member " + string(old.ID) + " was removed")
}

// emptyNodeAt reports whether the handshake at addr is refused because raftID answers there.
func (ms *Manager) emptyNodeAt(addr, raftID string) bool {
	_, err := peerview.AskStatus(ms.peers.Port, addr, pollTimeout)
	ref, ok := errors.AsType[*peer.Refusal](err)
	return ok && ref.RaftID == raftID
}
