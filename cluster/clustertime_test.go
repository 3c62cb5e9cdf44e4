package cluster

import (
	"errors"
	"testing"
	"time"

	"limitd/cluster/internal/clustertime"
)

// timeOn is the time of the leader's next decision.
func timeOn(t *testing.T, n *testNode) int64 {
	t.Helper()
	turn, err := n.Begin()
	if err != nil {
		t.Fatal(err)
	}
	n.Abort()
	return turn.At
}

func near(t *testing.T, what string, got, want int64, slack time.Duration) {
	t.Helper()
	if d := time.Duration(got - want); d < -slack || d > slack {
		t.Errorf("%s: cluster time is %s off", what, d)
	}
}

// Wall clocks mean nothing once cluster time has started; a failover loses a
// network delay and gains nothing.
func TestFailoverKeepsClusterTimeWhateverTheWallClocksSay(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		old := c.leader()
		put(t, old, "a")
		c.converge()
		for i, n := range c.nodes {
			n.clock.wall.Store(int64(time.Duration(i-1) * 365 * 24 * time.Hour))
		}
		const passed = time.Hour
		for _, n := range c.nodes {
			n.clock.boot.Add(int64(passed)) // on every machine, as time does
		}
		want := timeOn(t, old)
		begun := uptime()
		c.sever(old)
		next := c.leader(old)
		got := timeOn(t, next)
		elapsed := uptime() - begun
		if got > want+elapsed {
			t.Errorf("cluster time gained %s", time.Duration(got-want-elapsed))
		}
		if lost := time.Duration(want + elapsed - got); lost > 100*time.Millisecond {
			t.Errorf("cluster time lost %s", lost)
		}
	})
}

// reboot stops all nodes and starts those given, each as on a rebooted machine
// unless kept says that its machine was not.
func (c *testCluster) reboot(kept *testNode, walls ...time.Duration) {
	c.t.Helper()
	c.stop()
	for i, n := range c.nodes {
		n.clock.wall.Store(int64(walls[i]))
		if n != kept {
			n.clock.bootID = "another boot"
			n.clock.boot.Store(-uptime()) // it starts at 0
		}
		c.start(n)
	}
}

func TestAllMachinesRebootedTheLowestWallClockCounts(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		put(t, c.leader(), "a")
		c.converge()
		before := timeOn(t, c.leader())
		c.reboot(nil, 10*time.Hour, 20*time.Hour, 30*time.Hour)
		got := timeOn(t, c.leader())
		// All three are up, but one may be too slow to be heard.
		if ahead := time.Duration(got - before); ahead < 9*time.Hour || ahead > 21*time.Hour {
			t.Errorf("cluster time moved by %s; the wall clocks by 10, 20 and 30 hours", ahead)
		}
	})
}

func TestWallClocksBehindDoNotTurnClusterTimeBack(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		put(t, c.leader(), "a")
		c.converge()
		before := c.leader().FSM().Time()
		c.reboot(nil, -10*time.Hour, -20*time.Hour, -30*time.Hour)
		if got := timeOn(t, c.leader()); got < before {
			t.Errorf("cluster time went back by %s", time.Duration(before-got))
		}
	})
}

// One machine that was not rebooted knows the time, and the others ask it.
func TestOneReceiptIsEnough(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		put(t, c.leader(), "a")
		c.converge()
		before := timeOn(t, c.leader())
		begun := uptime()
		keeper := c.others(c.leader())[0]
		c.reboot(keeper, 10*time.Hour, 20*time.Hour, 30*time.Hour)
		eventually(t, "the keeper of a receipt to be up", func() bool { _, ok := keeper.samples.Receipt(); return ok })
		got := timeOn(t, c.leader())
		near(t, "with one receipt left", got, before+uptime()-begun, time.Second)
	})
}

// A process that is killed gets no chance to write down what it knows.
func TestReceiptIsOnDiskWithoutASnapshot(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 1)
		n := c.leader()
		put(t, n, "a")
		if err := n.samples.Save(n.replica.Snapshots()); err != nil {
			t.Fatal(err)
		}
		first, ok := n.replica.Snapshots().Receipt()
		if !ok {
			t.Fatal("no receipt on disk")
		}
		put(t, n, "b")
		if err := n.samples.Save(n.replica.Snapshots()); err != nil {
			t.Fatal(err)
		}
		if again, _ := n.replica.Snapshots().Receipt(); again != first {
			t.Error("it is written at every entry")
		}
		n.clock.boot.Add(int64(clustertime.SaveEvery))
		put(t, n, "c")
		if err := n.samples.Save(n.replica.Snapshots()); err != nil {
			t.Fatal(err)
		}
		if later, _ := n.replica.Snapshots().Receipt(); later.At-first.At < int64(clustertime.SaveEvery) {
			t.Errorf("a minute later it says %d, it said %d", later.At, first.At)
		}
	})
}

// kill ends a node without what Close does for a process that may end in peace.
func (tn *testNode) kill() {
	tn.life.Fatal(errors.New("killed"))
	tn.Close()
}

// Without a receipt on disk a node that comes back asks for wall clocks, as after
// a reboot of all machines.
func TestKilledNodeDoesNotFollowTheWallClock(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 1)
		n := c.leader()
		put(t, n, "a")
		eventually(t, "the first receipt to be on disk", func() bool { _, ok := n.replica.Snapshots().Receipt(); return ok })
		before := timeOn(t, n)
		begun := uptime()
		n.kill()
		n.clock.wall.Add(int64(time.Hour))
		c.start(n)
		near(t, "killed, with a wall clock that was put ahead", timeOn(t, c.leader()), before+uptime()-begun, time.Second)
	})
}

func TestWallClockFarAheadIsNotBelieved(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 1)
		n := c.nodes[0]
		put(t, c.leader(), "a")
		before := c.leader().FSM().Time()
		c.reboot(nil, 500*24*time.Hour)
		near(t, "with a wall clock 500 days ahead", timeOn(t, c.leader()), before, 5*time.Second)
		if n.Status().BoundedClock != 1 {
			t.Error("nobody was told")
		}
	})
}

func TestFirstLeadersWallClockStartsClusterTime(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[0]
		n.clock.wall.Store(int64(-3 * 365 * 24 * time.Hour))
		c.start(n)
		near(t, "at the start", timeOn(t, c.leader()), n.clock.Wall(), time.Second)
	})
}

func TestIdleLeaderTicks(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 1)
		n := c.leader()
		last := n.FSM().State().Last
		n.proposer.Tick()
		if got := n.FSM().State().Last; got != last {
			t.Fatalf("a tick right after a batch: %d after %d", got, last)
		}
		n.clock.boot.Add(int64(clustertime.TickEvery))
		n.proposer.Tick()
		if got := n.FSM().State(); got.Last <= last || got.Last != got.Applied {
			t.Errorf("idle for %s and no tick: %+v", clustertime.TickEvery, got)
		}
	})
}
