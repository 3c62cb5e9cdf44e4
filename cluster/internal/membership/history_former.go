package membership

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/recovery"
	"limitd/internal/base/peertls"
)

// FormerMember is what answers at the address of a member of a cluster that is about to be recovered.
type FormerMember struct {
	ID, Peer  string
	Err       error // why it could not be asked
	Refused   bool  // something runs there, and did not accept the credentials or the protocol
	HasData   bool  // it runs, and belongs to a cluster
	HasLeader bool  // that cluster has a leader
}

// AskFormerMembers asks the members that a stopped node knew, and the nodes that cfg lists. Of cfg,
// it uses only Members, TLS and Network; without TLS it asks in plaintext, which reveals only a Raft ID.
// The node itself is in the result only if something answers in its place, as when s describes a copy.
func AskFormerMembers(ctx context.Context, s recovery.Survey, cfg env.Config) []FormerMember {
	names := map[string]string{} // by address
	for _, m := range cfg.Members {
		names[m.Peer] = m.ID
	}
	for raftID, addr := range s.Addresses {
		names[addr] = datadir.NodeID(raftID)
	}
	port := peer.NewStranger(peer.Config{RaftID: s.RaftID, TLS: cfg.TLS, Insecure: true, Network: cfg.Network})
	answers := peerview.AskAsStranger(ctx, port, slices.Collect(maps.Keys(names)), askTimeout(time.Second)) // the default heartbeat
	var members []FormerMember
	for range names {
		a := <-answers
		m := FormerMember{ID: names[a.Member.Peer], Peer: a.Member.Peer, Err: a.Err}
		m.Refused = refusedByNode(a.Err) || errors.Is(a.Err, peer.ErrNoTLS)
		if a.Status != nil {
			m.HasData, m.HasLeader = a.Status.ClusterID != "", a.Status.Current
		}
		if m.ID != s.ID || m.Err == nil || m.Refused {
			members = append(members, m)
		}
	}
	slices.SortFunc(members, func(a, b FormerMember) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Peer, b.Peer)) })
	return members
}

// refusedByNode reports whether a call has failed although a node runs at the address. peer.ErrNoTLS
// does not show that, because a load balancer without a target closes connections too.
func refusedByNode(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return true // a TLS alert, as when the other end does not trust this one
	}
	_, refusal := errors.AsType[*peer.Refusal](err)
	return refusal || errors.Is(err, peertls.ErrUntrusted)
}
