package cluster

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/logstore"
)

// stops waits until the node is out of touch and returns for how long it was in touch, by its
// own boot clock.
func stops(t *testing.T, n *testNode) time.Duration {
	t.Helper()
	begun := n.clock.Boot()
	last := begun
	eventually(t, n.cfg.ID+" to be out of touch", func() bool {
		asked := n.clock.Boot()
		_, ok := n.Touch()
		if ok {
			last = asked
		}
		return !ok
	})
	return time.Duration(last - begun)
}

func inTouch(t *testing.T, nodes ...*testNode) {
	t.Helper()
	for _, n := range nodes {
		eventually(t, n.cfg.ID+" to be in touch", func() bool { _, ok := n.Touch(); return ok })
	}
}

// pollSlack is for what was on its way when a test cut a link.
const pollSlack = 100 * time.Millisecond

func TestLeaderThatIsCutOffStopsWithinAHeartbeat(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		inTouch(t, c.nodes...)
		c.sever(l)
		if took := stops(t, l); took > testHeartbeat+pollSlack {
			t.Errorf("it went on for %s, a heartbeat timeout is %s", took, testHeartbeat)
		}
		c.heal()
		inTouch(t, c.nodes...)
	})
}

// The leader's rule is compared when it answers: a process that was stopped for a
// while must not answer from what it knew before.
func TestLeaderThatSleptIsOutOfTouch(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		inTouch(t, l)
		c.sever(l) // nothing refreshes the mark
		l.clock.boot.Add(int64(testHeartbeat))
		if _, ok := l.Touch(); ok {
			t.Error("a heartbeat timeout after its last acknowledgement it answers")
		}
	})
}

func TestFollowerThatIsCutOffStopsWithinAHeartbeat(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		f := c.others(c.leader())[0]
		inTouch(t, f)
		c.sever(f)
		if took := stops(t, f); took > testHeartbeat+pollSlack {
			t.Errorf("it went on for %s, a heartbeat timeout is %s", took, testHeartbeat)
		}
		f.clock.boot.Add(int64(time.Hour))
		if _, ok := f.Touch(); ok {
			t.Error("an hour later it answers from old state")
		}
		c.heal()
		inTouch(t, f)
	})
}

// Heartbeats go on while a follower does not apply: contact proves nothing.
func TestFollowerThatDoesNotApplyIsOutOfTouch(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		gates := map[*testNode]chan struct{}{}
		for _, tn := range c.nodes {
			n, err := Open(tn.cfg, nil)
			if err != nil {
				t.Fatal(err)
			}
			tn.Node = n
			gate := make(chan struct{}, 1) // holds a token while applying may go on
			gate <- struct{}{}
			gates[tn] = gate
			n.FSM().OnApplied(func(uint64) { gate <- <-gate })
			if err := n.Start(); err != nil {
				t.Fatal(err)
			}
		}
		l := c.leader()
		f := c.others(l)[0]
		put(t, l, "a")
		inTouch(t, f)
		<-gates[f] // it stops at the end of the next entry
		put(t, l, "b")
		put(t, l, "c")
		stops(t, f)
		heard := f.lease.LastHeard()
		eventually(t, "another heartbeat", func() bool { return f.lease.LastHeard() > heard })
		if _, ok := f.Touch(); ok {
			t.Error("it hears the leader, has not applied what is committed, and answers")
		}
		gates[f] <- struct{}{}
		inTouch(t, f)
	})
}

// A deposed leader that still sends says nothing about what is committed now.
func TestRequestOfAnOlderTermIsNoContact(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 1)
		n := c.leader()
		term := n.replica.Raft().CurrentTerm()
		n.lead.SetTransferring(true) // so that it reports its lag like a follower
		n.lease.Heard(&raft.AppendEntriesRequest{Term: term - 1, LeaderCommitIndex: 1})
		if n.lease.LastHeard() != 0 || n.lease.Lag() >= 0 {
			t.Error("an older term counts")
		}
		n.lease.Heard(&raft.AppendEntriesRequest{Term: term}) // a heartbeat
		if n.lease.LastHeard() == 0 || n.lease.Lag() >= 0 {
			t.Error("a heartbeat is contact, and no more")
		}
		n.lease.Heard(&raft.AppendEntriesRequest{Term: term, LeaderCommitIndex: n.replica.Raft().CommitIndex()})
		if n.lease.Lag() < 0 {
			t.Error("a commit index that is applied does not count")
		}
	})
}

// The old leader committed and answered a reset and died before the followers
// heard of it; the new one's first requests carry the commit index before it.
func TestFirstRequestOfANewLeaderIsNoProof(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		put(t, l, "a")
		f := c.others(l)[0]
		inTouch(t, f)
		c.sever(f) // from now on it hears what this test says
		stops(t, f)
		r := f.replica.Raft()
		term, commit := r.CurrentTerm()+1, r.CommitIndex()
		f.lease.Heard(&raft.AppendEntriesRequest{Term: term, LeaderCommitIndex: commit})
		if _, ok := f.Touch(); ok {
			t.Error("it answers from what the leader before committed, as far as the new one knows")
		}
		f.replica.Logs.Term.Note(commit+1, term) // the new leader's first entry
		f.lease.Heard(&raft.AppendEntriesRequest{Term: term, LeaderCommitIndex: commit})
		if _, ok := f.Touch(); ok {
			t.Error("the first entry of the term counts before it is committed")
		}
		f.replica.Logs.Term.Note(commit, term)
		eventually(t, "a committed and applied entry of the term to count", func() bool {
			f.lease.Heard(&raft.AppendEntriesRequest{Term: term, LeaderCommitIndex: commit})
			_, ok := f.Touch()
			return ok
		})
	})
}

// What was sent before the pause is read after it: it says what was committed
// then, and the other nodes have long elected another leader.
func TestFollowerThatSleptDoesNotAnswerFromWhatLayInTheKernel(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		put(t, l, "a")
		f := c.others(l)[0]
		commit := l.replica.FSM.Applied()
		eventually(t, "the follower to apply the batch", func() bool { return f.replica.FSM.Applied() >= commit })
		inTouch(t, f)
		c.sever(f)
		stops(t, f)
		r := f.replica.Raft()
		buffered := &raft.AppendEntriesRequest{Term: r.CurrentTerm(), LeaderCommitIndex: commit}
		f.clock.boot.Add(int64(time.Hour))
		f.lease.Heard(buffered)
		if f.lease.InTouch() {
			t.Error("right after the pause it answers")
		}
		resumed := f.clock.Boot()
		eventually(t, "a heartbeat timeout to go by", func() bool {
			f.lease.Heard(buffered)
			return f.lease.InTouch()
		})
		if took := time.Duration(f.clock.Boot() - resumed); took < testHeartbeat-pollSlack/2 {
			t.Errorf("%s after the pause it answers; a heartbeat timeout is %s", took, testHeartbeat)
		}
	})
}

// While raft's main loop waits for the disk, requests wait for the loop: they
// count from when they arrived, not from when the loop has time for them.
func TestRequestCountsFromItsArrivalThoughTheMainLoopIsBusy(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c, disks := startBreakableCluster(t)
		l := c.leader()
		put(t, l, "a")
		c.converge()
		f := c.others(l)[0]
		release := disks[f].holdWrites()
		defer release()
		go tryPut(l, "b")
		eventually(t, "its main loop to wait for the disk", func() bool { return f.disk.Writing.Load() != logstore.Idle })
		c.sever(f)
		term, commit := f.replica.Raft().CurrentTerm(), f.replica.Raft().CommitIndex()
		for range 5 {
			req := &raft.AppendEntriesRequest{
				RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte(l.replica.RaftID), Addr: []byte(l.self().Peer)},
				Term:      term, LeaderCommitIndex: commit,
			}
			before := f.lease.LastHeard()
			go l.replica.Transport.NetworkTransport.AppendEntries(f.replica.ServerID(), raft.ServerAddress(f.self().Peer), req, &raft.AppendEntriesResponse{})
			eventually(t, "the request to be noted", func() bool { return f.lease.LastHeard() > before })
		}
	})
}

// The state machine sees neither no-ops nor barriers, so its index may stay below
// the commit index though everything is applied.
func TestAppliedUpToACommitIndexThatIsNoCommand(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 1)
		n := c.leader()
		put(t, n, "a")
		if err := n.replica.Raft().Barrier(time.Second).Error(); err != nil {
			t.Fatal(err)
		}
		commit := n.replica.Raft().CommitIndex()
		if n.FSM().Applied() >= commit {
			t.Fatal("the barrier is not the newest entry")
		}
		if !n.replica.HasApplied(commit) {
			t.Error("only a barrier is not applied, which nobody applies")
		}
		if n.replica.HasApplied(commit + 1) {
			t.Error("an entry that is not committed here counts as applied")
		}
		n.replica.Logs.LastCommand.Store(commit) // as if the newest entry were a command
		if n.replica.HasApplied(commit) {
			t.Error("a command that is not applied counts")
		}
	})
}

func TestTouchAllocatesNothing(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		inTouch(t, c.nodes...)
		for _, n := range []*testNode{l, c.others(l)[0]} {
			if allocs := testing.AllocsPerRun(1000, func() { n.Touch() }); allocs >= 1 {
				t.Errorf("%s: %v allocations", n.cfg.ID, allocs)
			}
		}
	})
}

// A follower that was cut off hears its leader again by what was on its way when the cut
// began. Denied by that, a client would miss resets of any age.
func TestRequestThatWasOnItsWayForLongIsNoProof(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		put(t, l, "a")
		f := c.others(l)[0]
		inTouch(t, f)
		late, err := l.peers.Port.StreamLayer().Dial(raft.ServerAddress(f.self().Peer), testPatience)
		if err != nil {
			t.Fatal(err)
		}
		defer late.Close()
		if _, err := late.Write([]byte{0}); err != nil { // only the type byte of an AppendEntries
			t.Fatal(err)
		}
		eventually(t, "the open request to be older than a heartbeat timeout", func() bool {
			now := f.clock.Boot()
			return now-f.peers.Port.SentAfter(l.replica.RaftID, now) > int64(f.cfg.Heartbeat)
		})
		stops(t, f)
		f.lease.Heard(&raft.AppendEntriesRequest{
			RPCHeader: raft.RPCHeader{ID: []byte(l.replica.ServerID())}, Term: l.replica.Raft().CurrentTerm(), LeaderCommitIndex: f.replica.Raft().CommitIndex(),
		})
		if _, ok := f.Touch(); ok {
			t.Error("a request that may be older than a heartbeat timeout proves that the state is current")
		}
		late.Close()
		inTouch(t, f)
	})
}
