package peerview

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/replica"
)

// A member's address can be changed only through a quorum. So that one forms after a majority has
// moved, each node looks for a missing member at the configured addresses too, and uses the one
// where it finds that Raft ID. The member then registers it (membership/address.go).

// FindMoved takes the answers of a poll, and looks for the members that were not among them.
func (pv *View) FindMoved(answers []Answer) {
	rp := pv.replica
	others := slices.DeleteFunc(slices.Clone(rp.Configuration().Servers), func(s raft.Server) bool { return s.ID == rp.ServerID() })
	answered := map[string]*Status{pv.Self().Peer: nil} // by address
	for _, a := range answers {
		answered[a.Member.Peer] = a.Status
	}
	isAt := func(s raft.Server, addr string) bool {
		return answered[addr] != nil && answered[addr].RaftID == string(s.ID)
	}
	var places []string
	for _, s := range others {
		places = append(places, string(s.Address))
	}
	for _, m := range pv.Cfg.Members {
		places = append(places, m.Peer)
	}
	if slices.ContainsFunc(others, func(s raft.Server) bool { return !isAt(s, string(s.Address)) }) {
		discovered := pv.Discovered()
		pv.AskAll(slices.Concat(places, discovered), answered)
		for _, addr := range discovered {
			if s := answered[addr]; s != nil && s.Peer == addr { // otherwise it may be a load balancer's
				places = append(places, addr)
			}
		}
	}

	before, now := rp.Moves(), replica.Moves{}
	for _, s := range others {
		addr := rp.AddressOf(s)
		if i := slices.IndexFunc(places, func(p string) bool { return isAt(s, p) }); i >= 0 && !isAt(s, addr) {
			addr = places[i]
			pv.NotePolled(*answered[addr])
		}
		if addr == string(s.Address) || isAt(s, string(s.Address)) {
			continue
		}
		now[string(s.ID)] = addr
		if before[string(s.ID)] != addr {
			pv.Cfg.Logger.Info("found a member at a new peer address", "peer", s.ID, "address", addr, "registered", s.Address)
		}
	}
	rp.SetMoves(now)
}

// AskAll adds the statuses at the addresses that have not been asked yet. The handshake refuses
// a node of another cluster or generation.
func (pv *View) AskAll(addrs []string, answered map[string]*Status) {
	var mu sync.Mutex
	var asking sync.WaitGroup
	asked := maps.Clone(answered)
	for _, addr := range addrs {
		if _, ok := asked[addr]; ok {
			continue
		}
		asked[addr] = nil
		asking.Go(func() {
			if s, err := AskAnyone(pv.Port, addr, env.CheckEvery); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answered[addr] = &s
			}
		})
	}
	asking.Wait()
}

// FoundHere reports whether another member has missed this node at its registered address, and
// found it at the one that it advertises.
func (pv *View) FoundHere() bool {
	return slices.ContainsFunc(pv.replica.Configuration().Servers, func(s raft.Server) bool {
		p, ok := pv.PolledMember(s.ID)
		return ok && p.Status.Moved[pv.replica.RaftID] == pv.Self().Peer
	})
}

// NoteLeaderRoute records whether the leader's address led to the leader. Its entries arrive
// on connections that it dials, so they say nothing about forwarding.
func (pv *View) NoteLeaderRoute(leader string, a Answer) {
	if a.Status != nil && a.Status.RaftID == leader {
		pv.unroutable.Store("")
	} else if !errors.Is(a.Err, peer.ErrNoAnswer) { // a slow leader is still reachable
		pv.unroutable.Store(leader)
	}
}

// IsUnroutable reports whether raftID is a leader that this node could not dial.
func (pv *View) IsUnroutable(raftID string) bool { return pv.unroutable.Load() == raftID }
