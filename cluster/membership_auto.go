package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
)

// changeRejoin is a join that first removes the member whose data directory the node has lost.
// Only nodes send it.
const changeRejoin ChangeOp = "rejoin"

// autoJoin amends the decision of an empty node with Config.AutoJoin: where a cluster exists
// without it, it asks to be added instead of waiting for an operator.
func (ms *membership) autoJoin(d bootDecision) bootDecision {
	if h := ms.caller.Load(); h != nil && d.action == bootCreate {
		return bootDecision{reason: fmt.Sprintf("all listed nodes are empty, but %s has a cluster: refusing to bootstrap a second one; add that node to --peers", h.RaftID)}
	}
	if d.action != bootRefuse && !d.outside {
		return d
	}
	// The marker keeps this node from ever bootstrapping, even after a restart.
	err := ms.joining.set(intentOf(ms.cfg.NonVoter))
	if err == nil {
		err = ms.askToJoin()
	}
	if err != nil {
		return bootDecision{reason: "cannot join yet: " + err.Error()}
	}
	return bootDecision{reason: "this node is being added"}
}

// askToJoin finds the leader through the listed nodes and sends it a changeRejoin. It calls
// as a guest, because members refuse an empty node that has a member's name.
func (ms *membership) askToJoin() error {
	self, port := ms.cfg.self(), ms.peers.port
	var addrs []string
	for _, m := range ms.cfg.Members {
		addrs = append(addrs, m.Peer)
	}
	for i := 0; i < len(addrs) && !ms.life.isStopping(); i++ {
		if addrs[i] == self.Peer {
			continue
		}
		reply, _ := port.CallAsGuest(addrs[i], peer.KindStatus, nil, pollTimeout)
		s, err := parseStatus(reply)
		if err != nil {
			continue
		}
		ms.peers.notePolled(s) // so that this node can name the members to an operator
		if s.Leads {
			c := Change{Op: changeRejoin, ID: ms.replica.raftID, Peer: self.Peer, NonVoter: ms.cfg.NonVoter}
			return sendChange(port.CallAsGuest, s.RaftID, addrs[i], c, attemptTime)
		}
		for _, sv := range s.Servers {
			if !slices.Contains(addrs, sv.Peer) {
				addrs = append(addrs, sv.Peer)
			}
		}
	}
	return errors.New("the cluster has no reachable leader; if a majority has lost its data, see `limitd recover`")
}

// rejoin makes a changeRejoin on the leader. It removes a member only after finding the empty
// node at that member's address, so a node that reuses a name cannot evict a running member.
func (ms *membership) rejoin(ctx context.Context, base indexedConfiguration, c Change) error {
	if err := ms.checkPeerAddress(c.Peer); err != nil {
		return err
	}
	old, ok := findServer(base.servers, datadir.NodeID(c.ID))
	if !ok || string(old.ID) == c.ID {
		return ms.takeIn(ctx, base, c)
	}
	_, err := askStatus(ms.peers.port, ms.replica.addressOf(old), pollTimeout)
	if ref, ok := errors.AsType[*peer.Refusal](err); !ok || ref.RaftID != c.ID {
		return alreadyMember(old)
	}
	if err := ms.takeOut(ctx, base, old, Change{Op: ChangeRemove}); err != nil {
		return err
	}
	ms.log.Warn("removed a member that lost its data directory", "peer", old.ID, "replacement", c.ID)
	return passing("the old member " + string(old.ID) + " was removed")
}
