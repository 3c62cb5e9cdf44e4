//go:build e2e

package e2e

import (
	"syscall"
	"testing"
	"time"

	goclient "limitd/client"
)

func TestGoClientFollowsTheLeader(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	first := c.leader()
	followers := c.others(first)
	limits, err := goclient.New(goclient.Options{Addrs: []string{followers[0].resp, followers[1].resp, first.resp}, Timeout: 50 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer limits.Close()
	// A node counts the calls that clients send to it, not those that it is forwarded.
	reaches := func(n *node) {
		t.Helper()
		before := number(t, n.r.info(), "allowed")
		eventually(t, 30*time.Second, "the client calls "+n.id, func() bool {
			if _, err := limits.Take(t.Context(), goclient.Request{Key: "k", Limit: "1000000/1s"}); err != nil {
				t.Fatal(err)
			}
			return number(t, n.r.info(), "allowed") > before
		})
	}
	reaches(first)
	c.change(first, "transfer", followers[1].id)
	reaches(followers[1])
}

func TestGoClientLeavesASilentLeader(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader := c.leader()
	followers := c.others(leader)
	c.awaitDecides(followers[0])
	// A call that waited for AttemptTimeout would have no time left for another node.
	limits, err := goclient.New(goclient.Options{
		Addrs:   []string{followers[0].resp, followers[1].resp, leader.resp},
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
	before := number(t, leader.r.info(), "allowed")
	eventually(t, 30*time.Second, "the client calls the leader", func() bool {
		take()
		return number(t, leader.r.info(), "allowed") > before
	})
	if err := leader.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer leader.cmd.Process.Signal(syscall.SIGCONT)
	take()
	take()
}
