package cluster

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/env"
	"limitd/internal/testutil/testenv"
)

// fork makes a stopped node the only voter of another history, from its own data or from backup.
type fork func(t *testing.T, tn *testNode, backup string)

var forks = map[string]fork{
	"recovered": func(t *testing.T, tn *testNode, _ string) { recovered(t, tn) },
	"restored": func(t *testing.T, tn *testNode, backup string) {
		tn.wipe()
		if _, err := RestoreDir(backup, tn.cfg.DataDir, tn.member(), tn.cfg.LogStore); err != nil {
			t.Fatal(err)
		}
	},
}

// forEachFork runs test on a serving cluster of n nodes, with a function that forks it at a stopped node.
func forEachFork(t *testing.T, n int, test func(t *testing.T, c *testCluster, fork func(*testNode))) {
	t.Parallel()
	for name, fork := range forks {
		runVirtual(t, name, func(t *testing.T) {
			c := startTestCluster(t, n)
			put(t, c.leader(), "before")
			c.converge()
			backup, err := c.leader().SaveSnapshot()
			if err != nil {
				t.Fatal(err)
			}
			test(t, c, func(tn *testNode) { fork(t, tn, backup) })
		})
	}
}

// tryStart is start for a node that may refuse. It closes one that does.
func (tn *testNode) tryStart() error {
	n, err := Open(tn.cfg, nil)
	if err != nil {
		return err
	}
	if err := n.Start(); err != nil {
		return errors.Join(err, n.Close())
	}
	tn.cluster.mu.Lock()
	defer tn.cluster.mu.Unlock()
	tn.Node = n
	return nil
}

func wantSuperseded(t *testing.T, tn *testNode, err error) {
	t.Helper()
	file := filepath.Join(tn.cfg.DataDir, "superseded")
	if !errors.Is(err, ErrSuperseded) || !datadir.Exists(file) {
		t.Fatalf("%s: %v; want it superseded", tn.cfg.ID, err)
	}
	for _, way := range []string{"move " + tn.cfg.DataDir + " away", "then delete " + file} {
		if !strings.Contains(err.Error(), way) {
			t.Errorf("the message does not say %q: %v", way, err)
		}
	}
}

func (tn *testNode) hearsRival(rival *testNode) bool {
	return strings.Contains(tn.Status().Conflicts, rival.replica.RaftID+"@")
}

// unlist makes a node list only itself, as one does that has neither a file nor --peers.
func unlist(cfg *Config) { cfg.Members = []Member{advice(*cfg).self()} }

// slowNetwork takes some time to dial an address, and drops the packets to it if that is too long.
type slowNetwork struct {
	Network
	delays sync.Map // time.Duration by address
}

const dropped = time.Hour

func (n *slowNetwork) Dial(ctx context.Context, addr string, deadline time.Time) (net.Conn, error) {
	if delay, ok := n.delays.Load(addr); ok {
		select {
		case <-time.After(delay.(time.Duration)):
		case <-time.After(time.Until(deadline)):
			return nil, os.ErrDeadlineExceeded
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return n.Network.Dial(ctx, addr, deadline)
}

// slowTo makes the nodes take delay to dial one node.
func slowTo(to *testNode, delay time.Duration, nodes ...*testNode) *slowNetwork {
	slow := &slowNetwork{Network: &network}
	slow.delays.Store(to.member().Peer, delay)
	for _, tn := range nodes {
		tn.cfg.Network = slow
	}
	return slow
}

// startTogether starts nodes at once. Its result waits until each is superseded, at its start or later.
func startTogether(t *testing.T, nodes []*testNode) (wantAllSuperseded func()) {
	errs := make([]chan error, len(nodes))
	for i, tn := range nodes {
		errs[i] = make(chan error, 1)
		go func() { errs[i] <- tn.tryStart() }()
	}
	return func() {
		t.Helper()
		for i, tn := range nodes {
			err := <-errs[i]
			if err == nil {
				eventually(t, tn.cfg.ID+" to stop", func() bool { return tn.fatalReason() != nil })
				err = tn.fatalReason()
			}
			wantSuperseded(t, tn, err)
		}
	}
}

func TestFormerMembersThatStartAreSuperseded(t *testing.T) {
	forEachFork(t, 5, func(t *testing.T, c *testCluster, fork func(*testNode)) {
		c.stop()
		successor, former := c.nodes[0], c.nodes[1:]
		fork(successor)
		c.start(successor)

		unlist(&former[0].cfg) // it knows the members only from its log
		wantSuperseded(t, former[0], former[0].tryStart())
		startTogether(t, former[1:])() // a quorum of the five
		put(t, c.leader(), "after")

		// The file blocks them even while the successor is away.
		c.stop()
		for _, tn := range former {
			wantSuperseded(t, tn, tn.tryStart())
			_, err := Recover(tn.cfg.DataDir, tn.member())
			wantSuperseded(t, tn, err)
		}

		// The way back has lost nothing.
		for _, tn := range former {
			if err := os.Remove(filepath.Join(tn.cfg.DataDir, "superseded")); err != nil {
				t.Fatal(err)
			}
			c.start(tn)
		}
		if l := c.leader(successor); !has(l, "before") || has(l, "after") {
			t.Error("the former members do not have their own history")
		}
	})
}

func TestNodeThatWaitsForItsFirstLeaderIsSupersededLater(t *testing.T) {
	forEachFork(t, 3, func(t *testing.T, c *testCluster, fork func(*testNode)) {
		c.stop()
		early, successor := c.nodes[0], c.nodes[1]
		c.start(early)
		fork(successor)
		c.start(successor)
		eventually(t, "the early node to stop", func() bool { return early.fatalReason() != nil })
		wantSuperseded(t, early, early.fatalReason())
	})
}

func TestSuccessorThatIsSlowToAnswerSupersedes(t *testing.T) {
	for name, tc := range map[string]struct{ heartbeat, delay time.Duration }{
		"a lost SYN":           {testHeartbeat, 1100 * time.Millisecond},
		"the default timeouts": {time.Second, 2400 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			forEachFork(t, 3, func(t *testing.T, c *testCluster, fork func(*testNode)) {
				c.stop()
				successor, former := c.nodes[0], c.nodes[1:]
				fork(successor)
				c.start(successor)
				slowTo(successor, tc.delay, former...)
				for _, tn := range former {
					tn.cfg.Heartbeat, tn.cfg.Election = tc.heartbeat, tc.heartbeat
				}
				startTogether(t, former)()
			})
		})
	}
}

func TestDeadMachineDelaysAFullRestartLessWithShorterTimeouts(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		put(t, c.leader(), "k")
		c.stop()
		dead, restarted := c.nodes[0], c.nodes[1]
		slowTo(dead, dropped, restarted)
		began := time.Now()
		c.start(restarted)
		if took := time.Since(began); took > 1500*time.Millisecond {
			t.Errorf("the start took %s", took)
		}
	})
}

func TestDeadMachineDoesNotHideASuccessorThatStartsAMomentLater(t *testing.T) {
	forEachFork(t, 5, func(t *testing.T, c *testCluster, fork func(*testNode)) {
		c.stop()
		successor, former, dead := c.nodes[0], c.nodes[1:4], c.nodes[4]
		fork(successor)
		slowTo(dead, dropped, former...)
		for _, tn := range former {
			tn.cfg.Heartbeat, tn.cfg.Election = time.Second, time.Second // the defaults, which outlast verdictWait
		}
		wantAllSuperseded := startTogether(t, former)
		time.Sleep(300 * time.Millisecond)
		c.start(successor)
		wantAllSuperseded()
	})
}

func TestDeadMachineDoesNotDelayARestartBesideALeader(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 5)
		put(t, c.leader(), "k")
		c.converge()
		dead, restarted := c.others(c.leader())[0], c.others(c.leader())[1]
		dead.Close()
		restarted.Close()
		slowTo(dead, dropped, restarted)
		began := time.Now()
		if c.start(restarted); time.Since(began) >= time.Second { // when a lost SYN is repeated
			t.Errorf("the start took %s", time.Since(began))
		}
	})
}

func TestMistakenForkDoesNotTurnACrashIntoAnOutage(t *testing.T) {
	testenv.Large(t)
	forEachFork(t, 3, func(t *testing.T, c *testCluster, fork func(*testNode)) {
		mistake := c.others(c.leader())[0]
		mistake.Close()
		fork(mistake)
		c.start(mistake)
		for _, crashed := range c.others(mistake) {
			time.Sleep(5 * time.Second)
			crashed.Close()
			time.Sleep(time.Minute) // without a quorum
			c.start(crashed)
			put(t, c.leader(mistake), "after")
		}
	})
}

func TestForkUnderAnotherNameAtAMembersAddressSupersedesNothing(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		put(t, c.leader(), "k")
		c.converge()
		backup, err := c.leader().SaveSnapshot()
		if err != nil {
			t.Fatal(err)
		}
		c.stop()
		staging, _ := restored(t, backup, "staging")
		staging.cfg.Members[0].Peer = c.nodes[0].member().Peer
		staging.cluster.start(staging)
		c.start(c.nodes[1])
		c.start(c.nodes[2])
		put(t, c.leader(c.nodes[0]), "after")
	})
}

func TestNodeThatKnowsNoneOfTheMembersIsNoRival(t *testing.T) {
	testenv.Large(t)
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3, autoJoins)
		put(t, c.leader(), "k")
		c.converge()
		away, others := c.nodes[0], c.nodes[1:]
		away.Close()
		fourth := c.newcomer("n4")
		c.start(fourth)
		c.change(others[0], Change{Op: ChangeRemove, ID: "n1"})
		c.awaitVoters(append(others[:2:2], fourth)...)
		for _, tn := range others[:2] {
			tn.Close()
			tn.wipe()
			c.start(tn)
			c.awaitVoters(append(others[:2:2], fourth)...)
		}
		c.restart(others[0]) // it forgets whom it has seen
		c.start(away)
		for range 30 {
			time.Sleep(env.CheckEvery)
			if conflicts := away.Status().Conflicts + others[0].Status().Conflicts; conflicts != "" {
				t.Fatalf("conflicts: %s", conflicts)
			}
		}
	})
}

func TestEveryMemberOfARestoredClusterSupersedes(t *testing.T) {
	forEachFork(t, 3, func(t *testing.T, c *testCluster, fork func(*testNode)) {
		c.stop()
		first, joined, former := c.nodes[0], c.nodes[1], c.nodes[2]
		fork(first)
		c.start(first)
		joined.wipe()
		joined.cfg.AutoJoin = true
		c.start(joined)
		c.awaitVoters(first, joined)
		eventually(t, "the source to spread", func() bool { return joined.history.SourceID() == first.history.SourceID() })
		c.stop()
		c.start(joined)
		wantSuperseded(t, former, former.tryStart())
	})
}

func TestMistakenForkStopsNobodyAndIsReportedByBothSides(t *testing.T) {
	testenv.Large(t)
	forEachFork(t, 5, func(t *testing.T, c *testCluster, fork func(*testNode)) {
		mistake := c.others(c.leader())[0]
		serving := c.others(mistake)
		mistake.Close()
		fork(mistake)
		var log testenv.Output
		unlist(&mistake.cfg)
		mistake.cfg.Logger = logTo(&log)
		c.start(mistake)
		for _, tn := range serving {
			eventually(t, tn.cfg.ID+" to hear the rival", func() bool { return tn.hearsRival(mistake) })
		}
		eventually(t, "the rival to report the others", func() bool {
			return mistake.hearsRival(c.leader(mistake)) && strings.Contains(log.String(), "level=ERROR msg=\"nodes with another history")
		})
		for _, row := range serving[0].Nodes() {
			if row.DataLost {
				t.Errorf("%s is called empty", row.ID)
			}
		}

		// A follower restarts while there is a leader, and the leader while there is none.
		c.restart(slices.DeleteFunc(slices.Clone(serving), (*testNode).Leading)[0])
		leader := c.leader(mistake)
		leader.Close()
		eventually(t, "the followers to miss it", func() bool { return !slices.ContainsFunc(c.running(mistake), (*Node).current) })
		c.start(leader)
		time.Sleep(time.Minute)
		put(t, c.leader(mistake), "after")
		for _, tn := range c.nodes {
			if err := errors.Join(tn.fatalReason(), CheckSuperseded(tn.cfg.DataDir)); err != nil {
				t.Errorf("%s: %v", tn.cfg.ID, err)
			}
		}

		mistake.Close()
		for _, tn := range serving {
			eventually(t, tn.cfg.ID+" to end its report", func() bool { return tn.Status().Conflicts == "" })
		}
	})
}

func TestFormerMembersThatCouldNotAskKeepServingAndReport(t *testing.T) {
	forEachFork(t, 3, func(t *testing.T, c *testCluster, fork func(*testNode)) {
		c.stop()
		successor := c.nodes[0]
		fork(successor)
		c.start(successor)
		cut := slowTo(successor, dropped, c.others(successor)...)
		for _, tn := range c.others(successor) {
			c.start(tn)
		}
		old := c.leader(successor)
		cut.delays.Clear()
		eventually(t, "both to report", func() bool { return old.hearsRival(successor) && successor.hearsRival(old) })
		for _, tn := range c.nodes {
			if err := tn.fatalReason(); err != nil {
				t.Errorf("%s: %v", tn.cfg.ID, err)
			}
		}
	})
}

func TestCopyElsewhereSupersedesNothing(t *testing.T) {
	testenv.Large(t)
	forEachFork(t, 3, func(t *testing.T, c *testCluster, fork func(*testNode)) {
		c.stop()
		elsewhere := newTestCluster(t, 1) // its node has the name n1 too
		rehearsal := elsewhere.nodes[0]
		if err := os.CopyFS(rehearsal.cfg.DataDir, os.DirFS(c.nodes[0].cfg.DataDir)); err != nil {
			t.Fatal(err)
		}
		fork(rehearsal)
		elsewhere.start(rehearsal)
		for _, tn := range c.nodes {
			c.start(tn)
		}
		put(t, c.leader(), "after")
		time.Sleep(time.Minute)
		for _, tn := range append(c.nodes, rehearsal) {
			if err, conflicts := tn.fatalReason(), tn.Status().Conflicts; err != nil || conflicts != "" {
				t.Errorf("%s: %v, %v", tn.cfg.ID, err, conflicts)
			}
		}
	})
}

func TestForkOnEveryNodeStartsAtMostOneCluster(t *testing.T) {
	forEachFork(t, 3, func(t *testing.T, c *testCluster, fork func(*testNode)) {
		c.stop()
		results := make(chan error, len(c.nodes))
		for _, tn := range c.nodes {
			fork(tn)
		}
		for _, tn := range c.nodes {
			go func() { results <- tn.tryStart() }()
		}
		for range c.nodes {
			if err := <-results; err != nil && !errors.Is(err, ErrRestoredTwice) {
				t.Error(err)
			}
		}
		for _, tn := range c.nodes { // as a supervisor would restart them
			if tn.life.IsStopping() {
				_ = tn.tryStart()
			}
		}
		if n := len(c.running(nil)); n != 1 {
			t.Errorf("%d clusters run", n)
		}
	})
}

func TestTwoForksOfOneSourceReportAndDoNotSupersedeEachOther(t *testing.T) {
	forEachFork(t, 3, func(t *testing.T, c *testCluster, fork func(*testNode)) {
		c.stop()
		a, b := c.nodes[0], c.nodes[1]
		for _, tn := range []*testNode{a, b} {
			fork(tn)
			c.start(tn)
			put(t, tn, "served")
			tn.Close()
		}
		c.start(b)
		c.start(a)
		eventually(t, "both to lead and to report", func() bool { return a.Leading() && b.Leading() && a.hearsRival(b) && b.hearsRival(a) })
	})
}

func TestFormerMembersAreAskedBeforeARecovery(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		put(t, c.leader(), "k")
		c.converge()
		n1, n2, n3 := c.nodes[0], c.nodes[1], c.nodes[2]
		n1.Close()
		s, err := Inspect(n1.cfg.DataDir)
		if err != nil {
			t.Fatal(err)
		}
		ask := func() []FormerMember { return AskFormerMembers(t.Context(), s, Config{Network: &network}) }
		eventually(t, "both to report a leader", func() bool {
			ms := ask()
			return len(ms) == 2 && ms[0].HasLeader && ms[1].HasLeader
		})
		n3.Close()
		eventually(t, "n2 to lose its leader", func() bool { return !n2.current() })
		if ms := ask(); ms[0] != (FormerMember{ID: "n2", Peer: n2.member().Peer, HasData: true}) || ms[1].ID != "n3" || ms[1].Err == nil {
			t.Errorf("the answers are %+v", ms)
		}
	})
}
