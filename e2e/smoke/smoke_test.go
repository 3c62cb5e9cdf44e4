package smoke

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goclient "limitd/client"
	"limitd/e2e/framework"
)

func TestGoClientCountsExactlyThroughALeaderKill(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	leader, ctx := c.Leader(), t.Context()
	addrs := []string{leader.Addr, c.Others(leader)[0].Addr, c.Others(leader)[1].Addr}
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
						leader.Kill()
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

func TestServeWithoutConfigIsDurable(t *testing.T) {
	t.Parallel()
	framework.ProjectFiles(t, ".go") // so that Go's test cache sees a change to the binary's source
	dir, ports := t.TempDir(), framework.ReservePorts(t, 2)
	r := framework.Dial(t, framework.Addr(ports[0]))
	for round := range int64(3) {
		p := framework.StartSingle(t, dir, ports)
		framework.Eventually(t, time.Minute, "the node is ready", func() bool { return r.InfoFields()["ready"] == "1" })
		got := r.MustThrottle("user:42", 15, 16, 86400, 1)
		if got[0] != 0 || got[2] != 15-round {
			t.Fatalf("round %d: %v, want remaining %d", round, got, 15-round)
		}
		p.Kill()
	}
	id, err := os.ReadFile(filepath.Join(dir, "limitd-data", "node-id"))
	if err != nil || !regexp.MustCompile(`^n-[0-9a-f]{6}\n$`).Match(id) {
		t.Errorf("the node's id is kept as %q, %v", id, err)
	}
}
