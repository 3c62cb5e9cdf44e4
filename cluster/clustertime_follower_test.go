package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clustertime"
	"limitd/fsm"
)

// lag asks a follower for the time until it knows it, and returns at least how far behind its
// leader's it was.
func lag(t *testing.T, l, f *testNode) time.Duration {
	t.Helper()
	var behind time.Duration
	eventually(t, f.cfg.ID+" to know the time", func() bool {
		reign := l.lead.Active()
		before, _ := l.Touch()
		ft, ok := f.Touch()
		after, _ := l.Touch()
		if reign == nil || l.lead.Active() != reign { // elsewhere by now
			l = l.cluster.leader()
			return false
		}
		if ok && ft > after {
			t.Fatalf("%s says %d, the leader a moment later %d", f.cfg.ID, ft, after)
		}
		behind = time.Duration(before - ft)
		return ok
	})
	return behind
}

func TestFollowersTimeIsNeverAhead(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		put(t, l, "a")
		begun := l.clock.Boot()
		for l.clock.Boot()-begun < int64(200*time.Millisecond) {
			for _, f := range c.others(l) {
				if d := lag(t, l, f); d > testHeartbeat {
					t.Fatalf("%s is %s behind", f.cfg.ID, d)
				}
			}
			time.Sleep(100 * time.Microsecond)
		}
	})
}

// What a node missed while it was away tells it the time of then. By that time a limit that
// is long free again would be denied.
func TestFollowerThatWasAwayDoesNotDenyByAnOldTime(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		c.converge()
		f := c.others(l)[0]
		f.Close()
		put(t, l, "a")
		const away = clustertime.TickEvery / 2
		for _, n := range c.nodes {
			n.clock.boot.Add(int64(away))
		}
		c.start(f)
		if d := lag(t, c.leader(), f); d > testHeartbeat {
			t.Errorf("it goes by a time that is %s behind", d)
		}
	})
}

// The boot clocks of two machines may drift apart by more than a follower allows for.
func TestFollowersTimeThatRanAheadIsSetBackByTheNextEntry(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		f := c.others(l)[0]
		inTouch(t, f)
		f.clock.boot.Add(int64(testHeartbeat / 3))
		eventually(t, "it to be behind its leader again", func() bool {
			put(t, l, "a")
			ft, ok := f.Touch()
			lt, leads := l.Touch()
			return ok && leads && ft <= lt
		})
	})
}

func TestLeaderTellsTheTimeToWhoCameBack(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 1)
		n := c.leader()
		n.proposer.Tick()
		last := n.FSM().State().Last
		n.lease.Failed("n2", n.replica.Raft().CurrentTerm())
		if n.proposer.Tick(); n.FSM().State().Last != last {
			t.Error("a tick though nobody came back")
		}
		n.acknowledge("n2", n.Status().Term, last)
		time.Sleep(time.Millisecond) // so that the tick is later than the return
		if n.proposer.Tick(); n.FSM().State().Last == last {
			t.Error("no tick for who came back")
		}
		last = n.FSM().State().Last
		n.acknowledge("n2", n.Status().Term, last) // it returns only once
		if n.proposer.Tick(); n.FSM().State().Last != last {
			t.Error("a second tick for it")
		}
	})
}

// A time that was heard under another leader may be ahead of the new one's clock: that one
// got the entry later, or never.
func TestFollowersTimeIsNotAheadOfANewLeader(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		f := c.others(c.leader())[0]
		inTouch(t, f)
		boot, applied := f.clock.Boot(), f.FSM().Time()
		ahead, term := applied+int64(time.Minute), f.replica.Raft().CurrentTerm()-1
		entry := &raft.Log{Index: 1, Term: term, Data: fsm.AppendEntry(nil, fsm.Turn{At: ahead}, nil)}
		synctest.Wait() // so that no entry of the present leader replaces the sample
		f.follower.Observe(&raft.AppendEntriesRequest{Term: term, Entries: []*raft.Log{entry}}, clustertime.Commit{SentAfter: boot}, boot)
		if now, ok := f.Touch(); ok || now >= ahead {
			t.Errorf("by the time of another leader it is %s ahead of what it applied, and sure: %v", time.Duration(now-applied), ok)
		}
	})
}
