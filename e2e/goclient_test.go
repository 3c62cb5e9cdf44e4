package e2e

import (
	"context"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	goclient "limitd/client"
	"limitd/internal/testutil/testenv"
)

func TestGoClientCountsExactlyThroughALeaderKill(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader, ctx := c.leader(), t.Context()
	addrs := []string{leader.resp, c.others(leader)[0].resp, c.others(leader)[1].resp}
	var allowed atomic.Int64
	var callers sync.WaitGroup
	var permits []*goclient.Permit
	for _, addrs := range [][]string{addrs, addrs[1:]} { // through the leader, and through a follower
		limits, err := goclient.New(goclient.Options{Addrs: addrs, Timeout: 50 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		defer limits.Close()
		permit, err := limits.Acquire(ctx, goclient.Request{Key: "job", Limit: "concurrent:2"}, 5*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		permits = append(permits, permit)
		for range 16 {
			callers.Go(func() {
				for range 40 {
					if d, err := limits.Take(ctx, goclient.Request{Key: "k", Limit: "log:1000/1d"}); err != nil {
						t.Error(err)
						return
					} else if d.Allowed && allowed.Add(1) == 300 {
						leader.kill()
					}
				}
			})
		}
	}
	if callers.Wait(); allowed.Load() != 1000 {
		t.Errorf("%d of 1280 calls were allowed under a limit of 1000", allowed.Load())
	}
	for _, p := range permits {
		if err := p.Renew(ctx, time.Minute); err != nil || p.Context().Err() != nil {
			t.Errorf("a permit did not survive: %v, %v", err, context.Cause(p.Context()))
		}
	}
}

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

// needNode returns Node.js, if the packages of a directory are installed.
func needNode(t *testing.T, dir string) string {
	if _, err := os.Stat("../" + dir + "/node_modules"); err != nil {
		testenv.Missing(t, "needs npm ci --prefix %s", dir)
	}
	return testenv.Program(t, "node")
}
