// Package replica holds a node's Raft instance with its stores, and answers what Raft itself does not: which
// configuration is committed, which cluster the data belongs to, and whether this node may decide.
package replica

import (
	"errors"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/transport"
	"limitd/fsm"
	"limitd/snapshot"
)

// Replica is this node's Raft instance with its log, snapshot and state machine. The node sets the stores when it
// opens them, and Transport when it starts Raft.
type Replica struct {
	*env.Env

	RaftID    string
	Logs      *logstore.Store
	FSM       *fsm.FSM
	Transport *transport.Transport
	Configs   Configurations
	Stored    raft.Configuration // set by FindConfiguration
	Logged    peer.Identity      // set by FindLineage

	raft  atomic.Pointer[raft.Raft]
	snaps atomic.Pointer[snapshot.Store]
	moved atomic.Pointer[Moves]
}

// Raft returns nil until this node is a member.
func (rp *Replica) Raft() *raft.Raft { return rp.raft.Load() }

// SetRaft publishes the running instance. Transport must be set by then.
func (rp *Replica) SetRaft(r *raft.Raft) { rp.raft.Store(r) }

// SetSnapshots sets the snapshot file.
func (rp *Replica) SetSnapshots(s *snapshot.Store) { rp.snaps.Store(s) }

// ServerID returns RaftID as a raft.ServerID.
func (rp *Replica) ServerID() raft.ServerID { return raft.ServerID(rp.RaftID) }

// Snapshots returns the snapshot file. A corrupt one is replaced while Raft starts, when peers may already be
// asking for this node's status.
func (rp *Replica) Snapshots() *snapshot.Store { return rp.snaps.Load() }

// AppliedIndex returns the newest index that Raft has passed to the state machine.
func (rp *Replica) AppliedIndex() uint64 {
	if r := rp.raft.Load(); r != nil {
		return r.AppliedIndex()
	}
	return rp.FSM.Applied()
}

// Empty reports whether neither log nor snapshot holds anything.
func (rp *Replica) Empty() bool {
	last, err := rp.Logs.LastIndex()
	_, snapshot := rp.Snapshots().Meta()
	return err == nil && last == 0 && !snapshot
}

// Voters returns the number of voters in the newest configuration.
func (rp *Replica) Voters() (count int) {
	for _, s := range rp.Configuration().Servers {
		if s.Suffrage == raft.Voter {
			count++
		}
	}
	return count
}

// Leads reports whether raft takes this node for the leader.
func (rp *Replica) Leads() bool {
	r := rp.raft.Load()
	return r != nil && r.State() == raft.Leader
}

// ReplicatesTo reports whether this node leads in term and has that member at target.
func (rp *Replica) ReplicatesTo(id raft.ServerID, target raft.ServerAddress, term uint64) bool {
	r := rp.raft.Load()
	if r == nil || r.State() != raft.Leader || r.CurrentTerm() != term {
		return false
	}
	for _, s := range rp.Configuration().Servers {
		if s.ID == id {
			return s.Address == target
		}
	}
	return false
}

// Stuck reports whether a write has waited for the disk for over a heartbeat timeout. Raft would keep such a
// leader, because its heartbeats continue while its main loop waits. So a stuck leader stops sending, and hands
// over.
func (rp *Replica) Stuck(boot int64) bool { return rp.Disk.Stalled(boot) > rp.Cfg.Heartbeat }

// IsCandidate reports whether Raft is standing for election.
func (rp *Replica) IsCandidate() bool {
	r := rp.raft.Load()
	return r != nil && r.State() == raft.Candidate
}

// HasApplied reports whether the state machine reflects the log up to a commit index. Raft does not pass it no-ops
// and barriers, so it is enough that the newest command up to that index is applied.
func (rp *Replica) HasApplied(commit uint64) bool {
	applied := rp.FSM.Applied()
	if applied >= commit {
		return true
	}
	r := rp.raft.Load()
	if r == nil || r.CommitIndex() < commit {
		return false
	}
	newest := rp.Logs.LastCommand.Load()
	return newest <= commit && applied >= newest
}

// IsBehind reports whether Raft is running in a term before term.
func (rp *Replica) IsBehind(term uint64) bool {
	r := rp.raft.Load()
	return r != nil && term > r.CurrentTerm()
}

// ClusterID is the id of the cluster, zeros before the first leader has made one.
func (rp *Replica) ClusterID() [16]byte { return rp.FSM.State().ClusterID }

// Configuration is raft's newest configuration, committed or not; empty while
// this node knows of none.
func (rp *Replica) Configuration() raft.Configuration {
	if r := rp.raft.Load(); r != nil {
		f := r.GetConfiguration()
		if f.Error() == nil {
			return f.Configuration()
		}
	}
	return rp.Stored
}

// Known reports whether raftID is a member. If not, conflict is any member with the same node ID.
func (rp *Replica) Known(raftID string) (ok bool, conflict string) {
	for _, s := range rp.Configuration().Servers {
		if string(s.ID) == raftID {
			return true, ""
		}
		if datadir.NodeID(string(s.ID)) == datadir.NodeID(raftID) {
			conflict = string(s.ID)
		}
	}
	return false, conflict
}

// Votes reports whether this node is a voter in its newest configuration.
func (rp *Replica) Votes() bool {
	return slices.ContainsFunc(rp.Configuration().Servers, func(s raft.Server) bool {
		return s.Suffrage == raft.Voter && s.ID == rp.ServerID()
	})
}

// AdmitCandidate makes Raft consider a candidate that is not a voter in this node's configuration. That
// configuration may predate the candidate's promotion, and a refusal could then leave a quorum without a leader.
// Granting the vote is safe (Raft thesis, 4.1): a candidate that has missed its own demotion lacks that entry, and
// loses for its shorter log. Raft uses the header's ID only for this check, so a voter's ID is substituted.
func (rp *Replica) AdmitCandidate(h *raft.RPCHeader) {
	servers := rp.Configuration().Servers
	votes := func(s raft.Server) bool { return s.Suffrage == raft.Voter }
	if slices.ContainsFunc(servers, func(s raft.Server) bool { return votes(s) && s.ID == raft.ServerID(h.ID) }) {
		return
	}
	if i := slices.IndexFunc(servers, votes); i >= 0 {
		h.ID = []byte(servers[i].ID)
	}
}

// Lineage returns this node's cluster ID and generation. A restarted node has applied nothing at first, and must
// not look like a wiped one, so the snapshot file and then the log stand in for the applied state.
func (rp *Replica) Lineage() peer.Identity {
	h := rp.FSM.State().Header
	if h.ClusterID == [16]byte{} {
		m, _ := rp.Snapshots().Meta()
		h = m.Header
	}
	if h.ClusterID == [16]byte{} {
		return rp.Logged
	}
	return peer.Identity{Cluster: h.ClusterID, Generation: h.Generation}
}

// lineageEntries bounds the search for the cluster's ID, which the first committed command sets.
const lineageEntries = 256

// FindLineage reads the cluster ID and generation from a log that has not been compacted. An entry that sets them
// counts only if a later entry has it as its base, which proves that it took effect.
func (rp *Replica) FindLineage() error {
	first, err := rp.Logs.FirstIndex()
	if err != nil || first != 1 {
		return err
	}
	var given peer.Identity
	var at uint64
	for i := first; i <= lineageEntries; i++ {
		var l raft.Log
		if err := rp.Logs.Read(i, &l); errors.Is(err, raft.ErrLogNotFound) {
			return nil
		} else if err != nil {
			return logstore.Corrupt(rp.Logs.Path, err)
		}
		if l.Type != raft.LogCommand {
			continue
		}
		if base, ok := fsm.EntryBase(l.Data); ok && at > 0 && base >= at {
			rp.Logged = given
			return nil
		}
		if id, generation, ok := fsm.EntryCluster(l.Data); ok {
			given, at = peer.Identity{Cluster: id, Generation: generation}, i
		}
	}
	return nil
}

// SendEarly runs on Raft's main loop before entries are written.
func (rp *Replica) SendEarly(logs []*raft.Log) {
	// The proposer writes one command at a time. Other entries are rare.
	if len(logs) == 1 && logs[0].Type == raft.LogCommand && rp.Leads() {
		rp.Transport.Early.Start(*logs[0], rp.raft.Load().CommitIndex(), rp.Configuration().Servers)
	}
}

// LastTerm returns the term of the last entry, or 0 before Raft has started.
func (rp *Replica) LastTerm() uint64 {
	if rp.Raft() == nil {
		return 0
	}
	stats := rp.Raft().Stats() // nothing else gives the terms without reading the disk
	inLog, _ := strconv.ParseUint(stats["last_log_term"], 10, 64)
	inSnapshot, _ := strconv.ParseUint(stats["last_snapshot_term"], 10, 64)
	return max(inLog, inSnapshot)
}
