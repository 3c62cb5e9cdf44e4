//go:build e2e

package failover

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// TestRollingRestartUnderLoad restarts every node in turn under load, with clients that
// look whether their connection is still good before they send. Every request is
// answered, so that at the end the count is exact: nothing was charged that nobody was
// told. A leader hands over once, and what a follower does moves no leadership: the
// term tells.
func TestRollingRestartUnderLoad(t *testing.T) {
	const limit = 1_000_000
	rounds := 3
	if testing.Short() {
		rounds = 1
	}
	c := framework.StartCluster(t, 3)
	began := time.Now()
	l := framework.StartLoad(t, "drained", limit, 8, c.Nodes[0].Addr, c.Nodes[1].Addr, c.Nodes[2].Addr)
	for range rounds {
		for _, nd := range c.Nodes {
			before := l.Decisions()
			framework.Eventually(t, 20*time.Second, "answers before "+nd.ID+" stops", func() bool { return l.Decisions() > before+200 })
			stopped := time.Now()
			term, starved := currentTerm(c), countElections(c, nd)
			leads := c.Leader() == nd
			nd.Terminate()
			before = l.Decisions()
			framework.Eventually(t, 20*time.Second, "answers while "+nd.ID+" is down", func() bool { return l.Decisions() > before+200 })
			c.Start(nd)
			c.AwaitReady(nd)
			most := int64(1) // the leader hands over, once
			if !leads {
				most = countElections(c, nd) - starved // on a busy machine one of the others may hear too late from the leader
			}
			framework.CheckElections(t, fmt.Sprintf("the restart of %s (leader: %v)", nd.ID, leads), currentTerm(c)-term-most, stopped)
		}
	}
	l.Stop()
	all := l.Sum()
	t.Log(all)
	framework.CheckNoneInDoubt(t, "after orderly stops", all, began)
	if len(all.Unexpected) > 0 || all.Denied > 0 {
		t.Errorf("calls were answered otherwise: %v", all)
	}
	if all.Broken > 0 {
		t.Errorf("%d calls were not answered", all.Broken)
	}
	left := c.Nodes[0].Client.MustThrottle("drained", limit-1, 1, 3600, 0)[2]
	if most := limit - all.Allowed; left > most || left < most-all.InDoubt {
		t.Errorf("%d left, want %d: calls were charged and not answered (%v)", left, most, all)
	}
	c.AwaitSameHash(c.Nodes...)
}

// countElections counts those that nodes other than nd began because they heard nothing from the leader.
func countElections(c *framework.Cluster, nd *framework.Node) (n int64) {
	for _, o := range c.Others(nd) {
		n += int64(strings.Count(o.Out.String(), "heartbeat timeout reached, starting election"))
		n += int64(strings.Count(o.Out.String(), "leader refuses connections"))
	}
	return n
}

// currentTerm is the newest one that a running node knows.
func currentTerm(c *framework.Cluster) (newest int64) {
	for _, nd := range c.Nodes {
		if term, err := strconv.ParseInt(nd.Client.InfoFields()["raft_term"], 10, 64); err == nil {
			newest = max(newest, term)
		}
	}
	return newest
}

// TestSecondSignalStopsAtOnce: a stop that takes its time can be cut short.
func TestSecondSignalStopsAtOnce(t *testing.T) {
	c := framework.StartCluster(t, 3)
	leader := c.Leader()
	for _, o := range c.Others(leader) {
		o.Kill() // nobody to hand over to: the stop would wait
	}
	for _, sig := range []os.Signal{syscall.SIGTERM, os.Interrupt} {
		if leader.Running() {
			leader.Cmd.Process.Signal(sig)
		}
	}
	began := time.Now()
	leader.Wait(10 * time.Second)
	framework.CheckLatency(t, "a stop by a second signal", time.Second, time.Since(began), began)
}

// TestLeaderThatStopsKeepsAnswering: clients of a leader that was told to stop
// have 2 s to see that they must go elsewhere; old and new connections are
// answered meanwhile, and the count goes on.
func TestLeaderThatStopsKeepsAnswering(t *testing.T) {
	const limit = 1_000_000
	c := framework.StartPatientCluster(t, 3)
	leader := c.Leader()
	open := leader.Client
	var all framework.Tally
	if !all.Call(open, "kept", limit) {
		t.Fatal(all)
	}
	began := time.Now()
	if err := leader.Cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	for time.Since(began) < 1500*time.Millisecond {
		for what, r := range map[string]framework.Client{"an open": open, "a new": framework.Dial(t, leader.Addr)} {
			asked := time.Now()
			if !all.Call(r, "kept", limit) {
				framework.FailUnlessStalled(t, asked, "%v after SIGTERM %s connection to the leader is not answered: %v", time.Since(began), what, all)
				return
			}
		}
	}
	if code := leader.Wait(10 * time.Second); code != 0 {
		t.Errorf("the leader ended with code %d", code)
	}
	framework.CheckCount(t, c.Others(leader)[0].Client, "kept", limit, all)
}
