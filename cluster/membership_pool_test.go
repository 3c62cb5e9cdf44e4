package cluster

import (
	"slices"
	"sync"
	"testing"
	"time"

	"limitd/cluster/internal/membership"
	"limitd/cluster/internal/votes"
	"limitd/fsm"
)

func (tn *testNode) awaitRole(roles ...string) {
	tn.cluster.t.Helper()
	eventually(tn.cluster.t, tn.cfg.ID+" to be a ready "+roles[0], func() bool {
		s := tn.Status()
		return s.Ready && slices.Contains(roles, s.Role) && has(tn, "kept")
	})
}

func (f fleet) launchSpare(change ...func(*Config)) *testNode {
	f.t.Helper()
	tn := f.launch(change...)
	tn.awaitRole("spare")
	return tn
}

// awaitOnlyVoters waits until these nodes serve, and no others vote.
func awaitOnlyVoters(t *testing.T, nodes ...*testNode) {
	t.Helper()
	for _, tn := range nodes {
		tn.awaitRole("follower", "leader")
	}
	eventually(t, "no other voters", func() bool { return nodes[0].Status().Voters == len(nodes) })
}

// retire stops nodes in order, all at once. The result waits for that, and says how long it took.
func retire(nodes ...*testNode) func() time.Duration {
	began := time.Now()
	var all sync.WaitGroup
	for _, tn := range nodes {
		all.Go(func() {
			tn.Retire()
			tn.Close()
		})
	}
	return func() time.Duration {
		all.Wait()
		return time.Since(began)
	}
}

func TestDeadVotersAreReplaced(t *testing.T) {
	t.Parallel()
	runVirtual(t, "by nodes with new names, again and again", func(t *testing.T) {
		f := startFleet(t)
		for i := range 3 {
			f.nodes[i].Close()
			died := time.Now()
			if spare := f.launchSpare(); spare.NonVoter() || spare.Status().WantsVote {
				t.Error("a spare would admit regionally, or keep `cluster wait` waiting")
			}
			awaitOnlyVoters(t, f.nodes[i+1:]...)
			if took := time.Since(died); took < votes.ReplaceAfter || took > votes.ReplaceAfter+5*time.Second {
				t.Errorf("replaced after %v", took)
			}
		}
		f.start(f.nodes[0])
		f.nodes[0].awaitRole("spare")

		if n := len(f.leader().Nodes()); n != 6 {
			t.Fatalf("%d members before the dead spares are due", n)
		}
		f.change(f.leader(), Change{Op: ChangeTransfer})
		f.leader().clock.boot.Add(int64(votes.RemoveAfter))
		f.awaitMembers(append([]*testNode{f.nodes[0]}, f.nodes[3:]...), f.nodes[3:]...)
	})
	runVirtual(t, "by a node at the same address, or with the same name", func(t *testing.T) {
		f := startFleet(t)
		f.nodes[0].Close()
		f.launch(func(c *Config) { c.Members[0].Peer = f.nodes[0].self().Peer })
		f.awaitVoters(f.nodes[1:]...)

		namesake := f.launch(func(c *Config) { c.ID, c.Members[0].ID = "n2", "n2" })
		namesake.awaitWaiting("already a member")
		f.nodes[1].Close()
		f.awaitVoters(f.nodes[2:]...)
	})
	runVirtual(t, "in a listed cluster, once all voters have the setting", func(t *testing.T) {
		c := startTestCluster(t, 3, autoJoins)
		put(t, c.leader(), "kept")
		for _, tn := range c.nodes {
			time.Sleep(3 * time.Second)
			if c.leader().Status().KeepsVoters != 0 {
				t.Fatal("the setting applies too early")
			}
			c.restart(tn, func(c *Config) { c.Voters = 3 })
		}
		eventually(t, "the pool", func() bool { return c.leader().Status().KeepsVoters == 3 })
		c.nodes[0].Close()
		c.start(c.newcomer("n4"))
		awaitOnlyVoters(t, c.nodes[1:]...)
	})
	runVirtual(t, "never by a non-voter of the operator's", func(t *testing.T) {
		f := startFleet(t)
		regional := f.launch(func(c *Config) { c.NonVoter = true })
		spare := f.launchSpare()
		f.change(spare, Change{Op: ChangeDemote, ID: spare.cfg.ID})
		f.change(spare, Change{Op: ChangeDemote, ID: "n1"})
		time.Sleep(5 * time.Second)
		for _, tn := range []*testNode{regional, spare, f.nodes[0]} {
			tn.awaitRole("nonvoter")
		}

		f.change(spare, Change{Op: ChangePromote, ID: spare.cfg.ID})
		f.change(spare, Change{Op: ChangePromote, ID: "n1"})
		time.Sleep(5 * time.Second)
		if s := f.nodes[0].Status(); s.Voters != 3 || s.Role != "follower" {
			t.Errorf("a promotion beyond the number must displace another voter: %+v", s)
		}
	})
}

func TestStoppingVotersHandOver(t *testing.T) {
	t.Parallel()
	runVirtual(t, "all at once", func(t *testing.T) {
		f := startFleet(t)
		fresh := []*testNode{f.launchSpare(), f.launchSpare(), f.launchSpare()}
		leaving, term := f.launchSpare(), f.leader().Status().Term
		if took := retire(f.nodes[0], f.nodes[1], f.nodes[2], leaving)(); took > 6*time.Second {
			t.Errorf("it took %v", took)
		}
		awaitOnlyVoters(t, fresh...)
		if now := f.leader().Status().Term; now != term+1 || leaving.replica.Configs.HasVoted() {
			t.Errorf("a stopping node got leadership or a vote; the term went from %d to %d", term, now)
		}
	})
	runVirtual(t, "to nodes that start after the signal", func(t *testing.T) {
		f := startFleet(t)
		stopped := retire(f.nodes...)
		var fresh []*testNode
		for range 3 {
			time.Sleep(4 * time.Second)
			fresh = append(fresh, f.launch())
		}
		stopped()
		awaitOnlyVoters(t, fresh...)
	})
	runVirtual(t, "before a new cluster has recorded its pool", func(t *testing.T) {
		f := newFleet(t, 3)
		if err := f.nodes[0].Init(nil); err != nil {
			t.Fatal(err)
		}
		put(t, f.leader(), "kept")
		awaitOnlyVoters(t, f.nodes...)
		leader := f.leader()
		turn, err := leader.Begin() // it cannot record the pool until Abort
		if err != nil {
			t.Fatal(err)
		}
		erase := fsm.AppendEntry(nil, turn, []fsm.Effect{votes.Pool{}.Effect()}) // in case the leader was quicker
		if _, o, _ := leader.CommitAndContinue(erase); o != fsm.Applied {
			t.Fatal(o)
		}
		stopped := retire(f.nodes...)
		time.Sleep(2 * time.Second)
		leader.Abort()
		fresh := []*testNode{f.launch(), f.launch(), f.launch()}
		stopped()
		awaitOnlyVoters(t, fresh...)
	})
	runVirtual(t, "while another voter is dead", func(t *testing.T) {
		f := startFleet(t)
		spare := f.launchSpare()
		f.nodes[0].Close()
		if took := retire(f.nodes[1])(); took > 6*time.Second {
			t.Errorf("it took %v", took)
		}
		put(t, spare, "with a quorum")
	})
	runVirtual(t, "while another voter answers but cannot replicate", func(t *testing.T) {
		f := startFleet(t)
		leader := f.leader()
		others := f.others(leader)
		f.sever(others[0])
		retire(others[1])()
		put(t, leader, "with a quorum")
	})
	runVirtual(t, "without spares, leave a quorum that later nodes can join", func(t *testing.T) {
		f := startFleet(t)
		if took := retire(f.nodes[0])(); took > 2*time.Second {
			t.Errorf("the first took %v", took)
		}
		eventually(t, "n2 to lead", func() bool { return f.nodes[1].Transfer("n2") == nil })
		if took := retire(f.nodes[1])(); took < DefaultStopTimeout-membership.ShrinkTime || took >= DefaultStopTimeout {
			t.Errorf("the second took %v", took)
		}
		awaitOnlyVoters(t, f.nodes[2])
		awaitOnlyVoters(t, f.nodes[2], f.launch(), f.launch())
		if took := retire(f.nodes[2:]...)(); took < DefaultStopTimeout || took > DefaultStopTimeout+2*time.Second {
			t.Errorf("all three took %v", took)
		}
	})
}

func TestSpareJoinsWhileAsynchronousRoundsKeepTheLock(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := startFleet(t)
		leader := f.leader()
		turn, err := leader.Begin()
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			defer leader.Abort()
			for o := fsm.Applied; o == fsm.Applied && !leader.LosingQuorum(); time.Sleep(50 * time.Millisecond) {
				_, o, turn = leader.CommitAndContinue(putEntry(turn, "async"))
			}
		}()
		f.launchSpare()
	})
}

// Without a leader, a restarted node has its configuration, but cannot apply the pool's record from its log.
func TestRestartedNodeHasNotAppliedThePool(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := startFleet(t)
		voter, spare := f.nodes[0], f.launchSpare()
		regional := f.launch(func(c *Config) { c.NonVoter = true })
		regional.awaitRole("nonvoter")
		for _, tn := range f.nodes {
			tn.Close()
		}
		for _, tn := range []*testNode{voter, spare, regional} {
			f.start(tn)
			if tn.Status().KeepsVoters != 0 {
				t.Fatalf("%s has the pool in its snapshot", tn.cfg.ID)
			}
		}
		if spare.NonVoter() || !regional.NonVoter() {
			t.Errorf("NonVoter is %v on the spare, and %v on the regional node", spare.NonVoter(), regional.NonVoter())
		}
		if took := retire(regional)(); took > time.Second {
			t.Errorf("the regional node waited for %v", took)
		}
		if took := retire(voter)(); took < DefaultStopTimeout {
			t.Errorf("a voter that the quorum needs stopped after %v", took)
		}
	})
}
