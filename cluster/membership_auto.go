package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/votes"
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
	err := ms.joining.begin(ms.cfg.NonVoter)
	if err == nil {
		var addrs []string
		for _, m := range ms.cfg.Members {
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
func (ms *membership) askToJoin(addrs []string) error {
	self, port := ms.cfg.self(), ms.peers.port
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
			if err := ms.checkKeepsVoters(&s); err != nil {
				return err
			}
			c := Change{Op: changeRejoin, ID: ms.replica.raftID, Peer: self.Peer, NonVoter: ms.cfg.NonVoter}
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
func (ms *membership) rejoin(ctx context.Context, base indexedConfiguration, c Change) error {
	if err := ms.checkPeerAddress(c.Peer); err != nil {
		return err
	}
	if !c.NonVoter {
		ms.applicants.note(datadir.NodeID(c.ID), "", ms.clock.Boot())
	}
	old, ok := findServer(base.servers, datadir.NodeID(c.ID))
	if !ok && ms.replica.pool().Voters > 0 {
		old, ok = findServer(base.servers, ms.replica.lookup(c.Peer)) // a platform reuses addresses under new names
	}
	if !ok || string(old.ID) == c.ID {
		return ms.takeIn(ctx, base, c)
	}
	listed, _ := ms.cfg.member(name(old))
	switch {
	case ms.emptyNodeAt(ms.replica.addressOf(old), c.ID):
	case ms.healthy(old.ID):
		return fmt.Errorf("%s is already a member, and runs at %s: give this node an empty data directory and another ID, as in --peers NAME=%s", name(old), ms.whereIs(old), c.Peer)
	case ms.absent(old.ID) >= votes.ReplaceAfter: // a namesake at a new address
	case listed.Peer != c.Peer || listed.NamedByIP() || !ms.emptyNodeAt(c.Peer, c.ID):
		return alreadyMember(old)
	}
	if err := ms.takeOut(ctx, base, old, Change{Op: ChangeRemove}); err != nil {
		return err
	}
	ms.log.Warn("removed a member that lost its data directory", "peer", old.ID, "replacement", c.ID)
	return passing("the old member " + string(old.ID) + " was removed")
}

// emptyNodeAt reports whether the handshake at addr is refused because raftID answers there.
func (ms *membership) emptyNodeAt(addr, raftID string) bool {
	_, err := askStatus(ms.peers.port, addr, pollTimeout)
	ref, ok := errors.AsType[*peer.Refusal](err)
	return ok && ref.RaftID == raftID
}

// NamedByIP reports whether the ID is the peer address's IP with dashes. After addresses have
// changed, it may be another member's.
func (m Member) NamedByIP() bool {
	host, _, _ := net.SplitHostPort(m.Peer)
	return net.ParseIP(host) != nil && m.ID == strings.NewReplacer(".", "-", ":", "-").Replace(host)
}

// Renumbered reports whether the ID was made from an IP address that the member no longer has.
func (m Member) Renumbered() bool {
	isIP := func(separator string) bool { return net.ParseIP(strings.ReplaceAll(m.ID, "-", separator)) != nil }
	return (isIP(".") || isIP(":")) && !m.NamedByIP()
}
