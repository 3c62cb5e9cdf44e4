//go:build linux && e2e

package e2e

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// checkSilentFailover applies a fault while the survivors' clients make calls with an ID, one
// after the other. Each must be answered sooner than Raft alone could elect a leader, and
// charged once.
func checkSilentFailover(t *testing.T, survivors []client, fault func()) {
	const limit = "log:100000/1d"
	for _, c := range survivors {
		eventually(t, 20*time.Second, "the statuses of all nodes", c.hasHeardAll)
	}
	var admitted atomic.Int64
	slowest := make([]time.Duration, len(survivors))
	var callers sync.WaitGroup
	calling, stop := context.WithCancel(t.Context())
	defer callers.Wait()
	defer stop()
	began := time.Now()
	for i, c := range survivors {
		callers.Go(func() {
			for ; calling.Err() == nil; time.Sleep(pace) {
				id, asked := rand.Text(), time.Now()
				for c.Do(t.Context(), "RL.TAKE", "k", limit, "ID", id).Err() != nil {
					if time.Since(asked) > 20*time.Second {
						t.Error("a call was never answered")
						return
					}
					time.Sleep(pace)
				}
				admitted.Add(1)
				slowest[i] = max(slowest[i], time.Since(asked))
			}
		})
	}
	flows := func() {
		want := admitted.Load() + 20
		eventually(t, 20*time.Second, "admissions", func() bool { return admitted.Load() > want })
	}
	flows()
	fault()
	flows()
	stop()
	callers.Wait()
	t.Logf("slowest call: %v", slices.Max(slowest))
	within(t, "the slowest call", 900*time.Millisecond, slices.Max(slowest), began)
	if used := 100000 - remaining(survivors[0], "k", limit); used != admitted.Load() {
		t.Errorf("%d calls used %d units", admitted.Load(), used)
	}
	if survivors[0].info()["silence_elections"]+survivors[1].info()["silence_elections"] == "00" {
		failUnlessStalled(t, began, "the survivors waited for the heartbeat timeout")
	}
}

func TestStoppedLeaderIsReplacedEarly(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader := c.leader()
	others := c.others(leader)
	signal := func(s syscall.Signal) {
		if err := leader.cmd.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
	}
	began := time.Now()
	checkSilentFailover(t, []client{others[0].r, others[1].r}, func() { signal(syscall.SIGSTOP) })
	signal(syscall.SIGCONT)
	c.awaitFollows(leader)
	c.awaitSameHash(c.nodes...)
	backedOff := func() bool { return number(t, others[0].r.info(), "silence_timeout_ms") > 300 }
	if !poll(20*time.Second, backedOff) {
		failUnlessStalled(t, began, "%s did not raise its silence timeout after a false alarm", others[0].id)
	}
}

func TestLeaderWhosePacketsAreDroppedIsReplacedEarly(t *testing.T) {
	l, a, b, c := threeHosts(t)
	hosts := map[string]*lanHost{"a": a, "b": b, "c": c}
	clients := map[string]client{}
	for id, h := range hosts {
		h.serve(fmt.Sprintf("--node %s --advertise %s --peer-insecure --peers a=a.test,b=b.test,c=c.test", id, h.name))
		r := redis.NewClient(&redis.Options{Addr: h.name + ":6380", Password: "pw", Dialer: l.dial, MaxRetries: -1, DisableIdentity: true, Protocol: 2})
		t.Cleanup(func() { r.Close() })
		clients[id] = client{t, r}
	}
	l.chargeEach(100, a, b, c)
	var leader string
	eventually(t, 20*time.Second, "a leader", func() bool {
		leader = clients["a"].info()["raft_leader_id"]
		return leader != ""
	})
	var survivors []client
	for id, c := range clients {
		if id != leader {
			survivors = append(survivors, c)
		}
	}
	// A port that has left the bridge stays up, so no side gets an error.
	checkSilentFailover(t, survivors, func() { l.hub.sh("ip link set v$1 nomaster", hosts[leader].pid) })
}
