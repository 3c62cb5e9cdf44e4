//go:build e2e

package failover

import (
	"syscall"
	"testing"
	"time"

	goclient "limitd/client"
	"limitd/e2e/framework"
)

func TestGoClientFollowsTheLeader(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	first := c.Leader()
	followers := c.Others(first)
	limits, err := goclient.New(goclient.Options{Addrs: []string{followers[0].Addr, followers[1].Addr, first.Addr}, Timeout: 50 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer limits.Close()
	// A node counts the calls that clients send to it, not those that it is forwarded.
	reaches := func(n *framework.Node) {
		t.Helper()
		before := framework.InfoInt(t, n.Client.InfoFields(), "allowed")
		framework.Eventually(t, 30*time.Second, "the client calls "+n.ID, func() bool {
			if _, err := limits.Take(t.Context(), goclient.Request{Key: "k", Limit: "1000000/1s"}); err != nil {
				t.Fatal(err)
			}
			return framework.InfoInt(t, n.Client.InfoFields(), "allowed") > before
		})
	}
	reaches(first)
	c.Change(first, "transfer", followers[1].ID)
	reaches(followers[1])
}

func TestGoClientLeavesASilentLeader(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	leader := c.Leader()
	followers := c.Others(leader)
	c.AwaitReady(followers[0])
	// A call that waited for AttemptTimeout would have no time left for another node.
	limits, err := goclient.New(goclient.Options{
		Addrs:   []string{followers[0].Addr, followers[1].Addr, leader.Addr},
		Timeout: 50 * time.Second, AttemptTimeout: 50 * time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer limits.Close()
	var calls int64
	take := func() {
		t.Helper()
		calls++
		d, err := limits.Take(t.Context(), goclient.Request{Key: "k", Limit: "log:10000/1d"})
		if err != nil || d.Remaining != 10000-calls {
			t.Fatalf("call %d left %d units: %v", calls, d.Remaining, err)
		}
	}
	before := framework.InfoInt(t, leader.Client.InfoFields(), "allowed")
	framework.Eventually(t, 30*time.Second, "the client calls the leader", func() bool {
		take()
		return framework.InfoInt(t, leader.Client.InfoFields(), "allowed") > before
	})
	if err := leader.Cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer leader.Cmd.Process.Signal(syscall.SIGCONT)
	take()
	take()
}
