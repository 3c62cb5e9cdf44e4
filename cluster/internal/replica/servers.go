package replica

import (
	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/votes"
	"limitd/fsm"
)

// NodeID is the node ID of a member.
func NodeID(s raft.Server) string { return datadir.NodeID(string(s.ID)) }

// Voters are the members that have a vote.
func Voters(servers []raft.Server) []raft.Server {
	var vs []raft.Server
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			vs = append(vs, s)
		}
	}
	return vs
}

// FindServer finds a member by its Raft ID or its node ID.
func FindServer(servers []raft.Server, id string) (raft.Server, bool) {
	for _, s := range servers {
		if id != "" && (string(s.ID) == id || NodeID(s) == id) {
			return s, true
		}
	}
	return raft.Server{}, false
}

// Pool is the applied record. A backup can bring one into a cluster whose level is too low to keep it up to date.
func (rp *Replica) Pool() votes.Pool {
	if rp.Logs.Level.Get() < fsm.VersionSpares {
		return votes.Pool{}
	}
	return votes.Load(rp.FSM.Table())
}

// IsSpare reports whether s is a non-voter in the pool.
func (rp *Replica) IsSpare(s raft.Server) bool {
	return s.Suffrage != raft.Voter && rp.Pool().Has(string(s.ID))
}

// Moves holds, by Raft ID, where members were found that are not at their registered address.
// It is replaced, never changed.
type Moves map[string]string

// Moves returns the members that were found at another address than their registered one.
func (rp *Replica) Moves() Moves {
	if m := rp.moved.Load(); m != nil {
		return *m
	}
	return nil
}

// SetMoves replaces the result of Moves.
func (rp *Replica) SetMoves(m Moves) { rp.moved.Store(&m) }

// AddressOf is where to dial a member.
func (rp *Replica) AddressOf(s raft.Server) string {
	if addr, ok := rp.Moves()[string(s.ID)]; ok {
		return addr
	}
	return string(s.Address)
}

// Lookup finds the Raft ID of the member at a peer address.
func (rp *Replica) Lookup(addr string) string {
	moved, registered := rp.Moves(), ""
	for _, s := range rp.Configuration().Servers {
		switch found, ok := moved[string(s.ID)]; {
		case ok && found == addr:
			return string(s.ID)
		case !ok && string(s.Address) == addr:
			registered = string(s.ID)
		}
	}
	return registered
}

// Route is the target for Raft's network transport. It names the member, because addresses can
// change hands and a pooled connection to one member must never count as another's.
func (rp *Replica) Route(id raft.ServerID, registered raft.ServerAddress) raft.ServerAddress {
	return peer.MemberAt(id, rp.AddressOf(raft.Server{ID: id, Address: registered}))
}
