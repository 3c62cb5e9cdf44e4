package cluster

import (
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"limitd/fsm"
)

// level is the adopted feature level, as far as this node supports it.
func (n *Node) level() uint8 { return min(n.logs.Level.Get(), n.reads.entry) }

// EntryVersion returns the entry version that all members are known to read, which
// is the cluster's feature level. It is valid on every member. From
// [fsm.VersionTxn] on it never decreases and costs one atomic load. A node that is
// still waiting to become a member reports 1.
func (n *Node) EntryVersion() uint8 {
	if level := n.level(); level != 0 {
		return level
	}
	servers := n.configuration().Servers
	if len(servers) == 0 {
		return firstVersions.entry
	}
	return min(n.readBy(servers).entry, fsm.VersionTxn-1)
}

// adoptLevel raises the level on the leader if all members read a higher one, and
// reports whether it did. The configuration must be committed: the removal of the
// last old member could otherwise be rolled back.
func (n *Node) adoptLevel() bool {
	before := n.level()
	if before == n.reads.entry {
		return false
	}
	if all := n.writes().entry; all > before && all >= fsm.VersionTxn {
		if c, committed := n.newestConfiguration(); committed {
			n.logs.Level.Raise(min(all, n.readBy(c.servers).entry))
		}
	}
	return n.level() > before
}

// adoptFirstLevel sets the level before raft starts, if this node bootstraps a
// cluster with the configuration first or is its only member.
func (n *Node) adoptFirstLevel(first *raft.Configuration) {
	if first != nil {
		n.logs.Level.Raise(n.readBy(first.Servers).entry)
	} else if s := n.stored.Servers; len(s) == 1 && s[0].ID == n.serverID() {
		n.logs.Level.Raise(n.reads.entry)
	}
}

// learnLevel takes over the level that a node of this cluster reports.
func (n *Node) learnLevel(s *peerStatus) {
	if s.Level <= n.level() {
		return
	}
	if member, _ := s.lists(n.raftID); member || s.isOf(n.lineage()) {
		n.logs.Level.Raise(s.Level)
	}
}

// askAndNote asks a peer for its status and records the answer.
func (n *Node) askAndNote(addr string, timeout time.Duration) (peerStatus, error) {
	s, err := askStatus(n.peers, addr, timeout)
	if err == nil {
		n.notePolled(s)
	}
	return s, err
}

// withSenderLevel asks the sender of a snapshot for the level before the first byte
// is read, because the stream does not carry it. If the sender does not answer, the
// next entry or status poll supplies the level.
func (n *Node) withSenderLevel(sender string, stream io.Reader) io.Reader {
	if n.level() == n.reads.entry {
		return stream
	}
	ask := sync.OnceFunc(func() { _, _ = n.askAndNote(sender, n.cfg.Heartbeat) })
	return readerFunc(func(p []byte) (int, error) {
		ask()
		return stream.Read(p)
	})
}
