package cluster

import (
	"testing"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/formats"
	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/peerview"
	"limitd/fsm"
)

// beforeTxn makes a node read what the last release without feature levels reads.
var beforeTxn = reading(formats.Versions{Entry: fsm.VersionTxn - 1, Stream: 1})

func wantLevel(t *testing.T, n *Node) {
	t.Helper()
	if got := n.EntryVersion(); got != fsm.ReadsEntry {
		t.Errorf("%s is at level %d, want %d", n.cfg.ID, got, fsm.ReadsEntry)
	}
}

func turnVersion(c *testCluster) (version uint8) {
	eventually(c.t, "a turn", func() bool {
		leader := c.leader()
		turn, err := leader.Begin()
		if err == nil {
			leader.Abort()
		}
		version = turn.Version
		return err == nil
	})
	return version
}

// dropLog takes a snapshot and deletes the log entries that it covers.
func dropLog(t *testing.T, tn *testNode) {
	t.Helper()
	if err := tn.compactor.takeSnapshot(tn.replica.Raft()); err != nil {
		t.Fatal(err)
	}
	m, _ := tn.replica.Snapshots().Meta()
	if err := tn.cache.DeleteRange(1, m.Index); err != nil {
		t.Fatal(err)
	}
}

func TestLevelHoldsFromBootstrapThroughRestartsWithAMemberDown(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		for _, tn := range c.nodes {
			eventually(t, "raft to run", func() bool { return tn.replica.Raft() != nil })
			wantLevel(t, tn.Node)
		}
		put(t, c.leader(), "k")
		for _, tn := range c.nodes {
			eventually(t, "the batch", func() bool { return has(tn, "k") })
		}
		dropLog(t, c.nodes[0])
		c.stop()
		for _, tn := range c.nodes[:2] {
			c.start(tn, func(n *Node) { wantLevel(t, n) })
		}
		if got := turnVersion(c); got != fsm.ReadsEntry {
			t.Errorf("a turn has version %d while a member is down", got)
		}
		if c.leader().formats.Unreadable(peerview.Status{ReadsEntry: fsm.VersionTxn - 1}) == nil {
			t.Error("an old node may join")
		}
	})
}

func TestLevelWaitsForTheLastMemberAndArrivesWithASnapshot(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		last := c.nodes[2]
		c.start(c.nodes[0])
		c.start(c.nodes[1])
		c.start(last, beforeTxn)
		put(t, c.leader(), "mixed")
		for _, tn := range c.nodes {
			eventually(t, "the batch", func() bool { return has(tn, "mixed") })
			tn.pollOnce()
			if got, turn := tn.EntryVersion(), turnVersion(c); max(got, turn) >= fsm.VersionTxn {
				t.Fatalf("%s is at level %d and a turn at %d while a member is old", tn.cfg.ID, got, turn)
			}
			if tn.failover.Enabled() {
				t.Errorf("%s allows early elections while a member is old", tn.cfg.ID)
			}
		}
		last.Close()
		for _, tn := range c.nodes[:2] { // it was seen upgraded and went down again
			tn.pollOnce()
			tn.peers.NotePolled(peerview.Status{RaftID: last.replica.RaftID, ReadsEntry: fsm.ReadsEntry})
		}
		put(t, c.leader(last), "upgraded")
		for _, tn := range c.nodes[:2] {
			eventually(t, "the batch", func() bool { return has(tn, "upgraded") })
			wantLevel(t, tn.Node)
			dropLog(t, tn)
		}
		c.start(last)
		noPolls := func(raft.ServerID) error { return errCut }
		last.replica.Transport.Cut.Store(&noPolls)
		eventually(t, "the snapshot", func() bool { return has(last, "upgraded") })
		if m, err := logstore.DecodeNote(last.replica.Snapshots().Note()); err != nil || m.Level != fsm.ReadsEntry {
			t.Errorf("the installed snapshot notes level %d: %v", m.Level, err)
		}
	})
}

func TestOldNodeCannotJoinWhileAnUnheardMemberMayHaveRaisedTheLevel(t *testing.T) {
	old := peerview.Status{RaftID: "n9-99999999", ReadsEntry: 2}
	unheard := member{id: "n1-11111111"}
	if leaderOf(formats.Versions{Entry: 3, Stream: 1}, unheard).formats.Unreadable(old) == nil {
		t.Error("it may join although no member is known to be as old")
	}
	if err := leaderOf(formats.Versions{Entry: 3, Stream: 1}, unheard, member{"n2-22222222", formats.Versions{Entry: 2, Stream: 1}}).formats.Unreadable(old); err != nil {
		t.Errorf("it may not join a mixed cluster: %v", err)
	}
}
