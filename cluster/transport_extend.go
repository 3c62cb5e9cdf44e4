package cluster

import (
	"github.com/hashicorp/raft"

	"limitd/cluster/internal/replica"
	"limitd/fsm"
)

// Raft sends a follower maxAppend entries in each round trip, which at 160 ms is 50 a second. So the
// transport adds further entries to the requests for a non-voter. Raft takes its progress from the
// request after the reply, and the receiver writes them in batches of maxAppend.
const (
	extendedEntries = 512
	extendedBytes   = 2 << 20
)

// extendRequest adds the entries that follow those of a request to a non-voter.
func (n *Node) extendRequest(id raft.ServerID, req *raft.AppendEntriesRequest) {
	r, entries := n.replica.Raft(), req.Entries
	if r == nil || len(entries) == 0 || n.EntryVersion() < fsm.VersionLedger { // earlier releases write a request as one batch
		return
	}
	next, last := entries[len(entries)-1].Index+1, r.LastIndex()
	if next > last {
		return
	}
	s, member := replica.FindServer(n.replica.Configuration().Servers, string(id))
	if !member || s.Suffrage == raft.Voter {
		return
	}
	size := 0
	for _, l := range entries {
		size += len(l.Data)
	}
	for ; next <= last && len(entries) < extendedEntries && size < extendedBytes; next++ {
		l := new(raft.Log)
		if n.cache.GetLog(next, l) != nil {
			break
		}
		entries, size = append(entries, l), size+len(l.Data)
	}
	if r.CurrentTerm() == req.Term { // otherwise they may be a successor's
		req.Entries = entries
	}
}
