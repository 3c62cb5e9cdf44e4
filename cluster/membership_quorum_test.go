package cluster

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/membership"
)

// A node that would hold the others up gets no vote, and the reason has a figure.
func TestMemberThatIsBehindGetsNoVote(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3, func(cfg *Config) { cfg.Heartbeat, cfg.Election, cfg.Lease = time.Second, time.Second, time.Second })
		l := c.leader()
		n4 := c.newcomer("n4", func(cfg *Config) { cfg.NonVoter = true })
		c.start(n4)
		eventually(t, "n4 to follow", func() bool { return n4.members.Role() == "nonvoter" })
		put(t, l, "a")
		eventually(t, "n4 to be caught up", func() bool { return has(n4, "a") })

		tells := c.loseTouch(l, n4)
		c.refuses(l, Change{Op: ChangePromote, ID: "n4"}, "n4 does not answer")
		tells(0)
		l.grow(membership.CaughtUpEntries + 1)
		c.refuses(l, Change{Op: ChangePromote, ID: "n4", Force: true}, "n4 is ", "log entries behind (limit 1000)")
		tells(l.replica.Raft().LastIndex())
		l.clock.boot.Add(int64(3 * membership.CaughtUpTime))
		put(t, l, "later")
		tells(l.replica.Raft().LastIndex()) // it has answered since the clock moved
		c.refuses(l, Change{Op: ChangePromote, ID: "n4"}, "its state is", "behind (limit 1s)")
	})
}

// A voter that answers heartbeats and gets none of the log is of no help to a majority.
func TestVoterThatIsBehindDoesNotCountForTheQuorum(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3, func(cfg *Config) { cfg.Heartbeat, cfg.Election, cfg.Lease = time.Second, time.Second, time.Second })
		l := c.leader()
		behind, other := c.others(l)[0], c.others(l)[1]
		tells := c.loseTouch(l, behind)
		tells(0)
		l.grow(membership.CaughtUpEntries + 1)
		for _, op := range []ChangeOp{ChangeRemove, ChangeDemote} {
			c.refuses(l, Change{Op: op, ID: other.cfg.ID}, "2 must answer and be caught up", behind.cfg.ID+" is ", "log entries behind (limit 1000): wait for "+behind.cfg.ID)
		}
		tells(l.replica.Raft().LastIndex() - membership.CaughtUpEntries/2) // what a busy one lacks
		go l.Change(Change{Op: ChangeDemote, ID: other.cfg.ID})
		eventually(t, "the change to be in the log", func() bool { return l.replica.Voters() == 2 })
	})
}

// loseTouch cuts f off from the leader, until it counts as silent. What f acknowledged
// then is what the test tells.
func (c *testCluster) loseTouch(l, f *testNode) (tells func(match uint64)) {
	c.t.Helper()
	id := f.replica.ServerID()
	all := func(raft.ServerID) error { return errCut }
	f.replica.Transport.Cut.Store(&all)
	one := func(to raft.ServerID) error {
		if to == id {
			return errCut
		}
		return nil
	}
	l.replica.Transport.Cut.Store(&one)
	time.Sleep(3 * l.cfg.Heartbeat) // until the leader misses it
	term := l.Status().Term
	return func(match uint64) {
		l.acknowledge(id, term, match)
		l.life.Go(func() {
			for l.life.Sleep(10 * time.Millisecond) {
				l.acknowledge(id, term, match)
			}
		})
	}
}

// grow commits so many entries.
func (tn *testNode) grow(entries int) {
	tn.cluster.t.Helper()
	var under []raft.Future
	for range entries {
		under = append(under, tn.replica.Raft().Barrier(0))
	}
	for _, f := range under {
		if err := f.Error(); err != nil {
			tn.cluster.t.Fatal(err)
		}
	}
}
