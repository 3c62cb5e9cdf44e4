package replica

import (
	"errors"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/logstore"
	"limitd/fsm"
	"limitd/snapshot"
)

// Configurations tracks Raft's configurations as they are stored and committed. Raft itself reports neither their
// indexes nor which of them is committed.
type Configurations struct {
	mu        sync.Mutex
	newest    Configuration   // in the log or the snapshot
	committed Configuration   // the newest that is known to be committed
	listed    uint64          // newest index at which this node is a member, by its own log or by what others tell; 0: not known
	member    bool            // one has listed this node
	voted     bool            // this node has been a voter, by a committed one
	seen      map[string]bool // Raft IDs and node IDs that were in one since the start
	News      env.Broadcast   // there is another one
}

// Configuration is a configuration and the index of its entry.
type Configuration struct {
	Index   uint64
	Servers []raft.Server
}

// lists reports whether raftID is a member.
func (c Configuration) lists(raftID raft.ServerID) bool {
	return slices.ContainsFunc(c.Servers, func(s raft.Server) bool { return s.ID == raftID })
}

// Load starts from the configurations in the snapshot, which is committed, and in the log. If the newer one lacks
// this node, it may predate the node's join or be its removal. Only another node can tell which.
func (c *Configurations) Load(self raft.ServerID, snapshot, log Configuration) {
	c.committed, c.newest = snapshot, snapshot
	c.noteVote(self, snapshot.Servers)
	c.see(snapshot.Servers)
	c.see(log.Servers)
	if log.Index > snapshot.Index {
		c.newest = log
	}
	switch {
	case c.newest.Index == 0:
	case c.newest.lists(self):
		c.listed, c.member = c.newest.Index, true
	default:
		c.listed = c.newest.Index - 1
	}
}

// NoteStored records a configuration that was written to the log.
func (c *Configurations) NoteStored(self raft.ServerID, index uint64, servers []raft.Server) {
	c.mu.Lock()
	c.newest = Configuration{index, servers}
	c.see(servers)
	if c.newest.lists(self) {
		c.listed, c.member = max(c.listed, index), true
	}
	c.mu.Unlock()
	c.News.Announce()
}

// NoteCommitted records a configuration that is committed.
func (c *Configurations) NoteCommitted(self raft.ServerID, index uint64, servers []raft.Server) {
	c.mu.Lock()
	if index > c.committed.Index {
		c.committed = Configuration{index, servers}
		c.see(servers)
		if c.committed.lists(self) {
			c.listed, c.member = max(c.listed, index), true
		}
		c.noteVote(self, servers)
	}
	c.mu.Unlock()
	c.News.Announce()
}

// NoteTold records another node's configuration that lists this node. This node's own log may show the membership
// much later, or never if it is removed first.
func (c *Configurations) NoteTold(told Configuration, final bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.see(told.Servers)
	if final {
		c.listed, c.member = max(c.listed, told.Index), true
	}
}

// noteVote records whether this node is a voter in a configuration that is committed.
// c.mu is held, or nobody else knows c yet.
func (c *Configurations) noteVote(self raft.ServerID, servers []raft.Server) {
	c.voted = c.voted || slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == self && s.Suffrage == raft.Voter })
}

// see records who is a member. c.mu is held, or nobody else knows c yet.
func (c *Configurations) see(servers []raft.Server) {
	if c.seen == nil {
		c.seen = map[string]bool{}
	}
	for _, s := range servers {
		c.seen[string(s.ID)], c.seen[NodeID(s)] = true, true
	}
}

// HasSeen reports whether a Raft ID or node ID was a member since this process started.
func (c *Configurations) HasSeen(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.seen[id]
}

// Listed returns the newest index at which this node may have been a member, or 0. confirmed says
// that some configuration has really listed it.
func (c *Configurations) Listed() (index uint64, confirmed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.listed, c.member
}

// IsListed reports whether the newest configuration has this node.
func (c *Configurations) IsListed(self raft.ServerID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.newest.lists(self)
}

// HasVoted reports whether this node has been a voter in a committed configuration since it started.
func (c *Configurations) HasVoted() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.voted
}

// CommittedConfiguration returns the newest configuration that is known to be committed, which may come from an
// installed snapshot. Its index is 0 if there is none.
func (rp *Replica) CommittedConfiguration() Configuration {
	if m, ok := rp.Snapshots().Meta(); ok {
		rp.Configs.noteInstalled(rp.ServerID(), m.ConfigurationIndex, m.Configuration.Servers)
	}
	rp.Configs.mu.Lock()
	defer rp.Configs.mu.Unlock()
	return rp.Configs.committed
}

// noteInstalled is NoteCommitted for the snapshot file's configuration, unless that is already known.
func (c *Configurations) noteInstalled(self raft.ServerID, index uint64, servers []raft.Server) {
	c.mu.Lock()
	known := index <= c.committed.Index
	c.mu.Unlock()
	if !known {
		c.NoteCommitted(self, index, servers)
	}
}

// NewestConfiguration returns Raft's newest configuration, and whether it is known to be committed. After Raft has
// rolled one back, it returns the newest committed one.
func (rp *Replica) NewestConfiguration() (c Configuration, committed bool) {
	known := rp.CommittedConfiguration()
	servers := rp.Configuration().Servers
	rp.Configs.mu.Lock()
	newest := rp.Configs.newest
	rp.Configs.mu.Unlock()
	if newest.Index > known.Index && slices.Equal(newest.Servers, servers) {
		return newest, false
	}
	return known, known.Index > 0
}

// machine is the state machine, extended to record the committed configurations.
type machine struct {
	*fsm.FSM // concrete, so that all of it stays visible
	replica  *Replica
}

// Machine returns the state machine to give to Raft.
func (rp *Replica) Machine() raft.FSM { return machine{rp.FSM, rp} }

var _ raft.ConfigurationStore = machine{}

// StoreConfiguration implements raft.ConfigurationStore.
func (m machine) StoreConfiguration(index uint64, c raft.Configuration) {
	m.FSM.StoreConfiguration(index, c)
	m.replica.Configs.NoteCommitted(m.replica.ServerID(), index, c.Servers)
}

// FindConfiguration takes the newest configuration out of the snapshot and the log.
func (rp *Replica) FindConfiguration(m snapshot.Meta) error {
	kept := Configuration{m.ConfigurationIndex, m.Configuration.Servers}
	logged := kept
	if i := rp.Logs.LastConfiguration; i > 0 {
		var l raft.Log
		if err := rp.Logs.Read(i, &l); err == nil {
			logged = Configuration{i, raft.DecodeConfiguration(l.Data).Servers}
		} else if !errors.Is(err, raft.ErrLogNotFound) {
			return logstore.Corrupt(rp.Logs.Path, err)
		}
	}
	rp.Stored = raft.Configuration{Servers: logged.Servers}
	rp.Configs.Load(rp.ServerID(), kept, logged)
	return nil
}
