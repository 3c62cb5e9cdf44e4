//go:build e2e

package failover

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

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/internal/testutil/timing"
)

// checkSilentFailover applies a fault while the survivors' clients make calls with an ID, one
// after the other. Each must be answered sooner than Raft alone could elect a leader, and
// charged once.
func checkSilentFailover(t *testing.T, survivors []framework.Client, fault func()) {
	const limit = "log:100000/1d"
	for _, c := range survivors {
		framework.Eventually(t, 20*time.Second, "the statuses of all nodes", c.HasHeardAll)
	}
	var admitted atomic.Int64
	calls := make([][]timing.Span, len(survivors))
	var callers sync.WaitGroup
	calling, stop := context.WithCancel(t.Context())
	defer callers.Wait()
	defer stop()
	began := time.Now()
	for i, c := range survivors {
		callers.Go(func() {
			for ; calling.Err() == nil; time.Sleep(framework.Pace) {
				id, asked := rand.Text(), time.Now()
				for c.Do(t.Context(), "RL.TAKE", "k", limit, "ID", id).Err() != nil {
					if time.Since(asked) > 20*time.Second {
						t.Error("a call was never answered")
						return
					}
					time.Sleep(framework.Pace)
				}
				admitted.Add(1)
				calls[i] = append(calls[i], timing.Since(asked))
			}
		})
	}
	flows := func() {
		want := admitted.Load() + 20
		framework.Eventually(t, 20*time.Second, "admissions", func() bool { return admitted.Load() > want })
	}
	flows()
	fault()
	flows()
	stop()
	callers.Wait()
	all := slices.Concat(calls...)
	t.Logf("slowest call: %v", timing.Percentile(all, 100))
	timing.Machine().CheckLatency(t, "calls", timing.Bound{Over: 900 * time.Millisecond}, all...)
	if used := 100000 - remaining(survivors[0], "k", limit); used != admitted.Load() {
		t.Errorf("%d calls used %d units", admitted.Load(), used)
	}
	if survivors[0].InfoFields()["silence_elections"]+survivors[1].InfoFields()["silence_elections"] == "00" {
		framework.FailUnlessStalled(t, began, "the survivors waited for the heartbeat timeout")
	}
}

func TestStoppedLeaderIsReplacedEarly(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	leader := c.Leader()
	others := c.Others(leader)
	signal := func(s syscall.Signal) {
		if err := leader.Cmd.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
	}
	began := time.Now()
	checkSilentFailover(t, []framework.Client{others[0].Client, others[1].Client}, func() { signal(syscall.SIGSTOP) })
	signal(syscall.SIGCONT)
	c.AwaitFollower(leader)
	c.AwaitSameHash(c.Nodes...)
	backedOff := func() bool { return framework.InfoInt(t, others[0].Client.InfoFields(), "silence_timeout_ms") > 300 }
	if !framework.Poll(20*time.Second, backedOff) {
		framework.FailUnlessStalled(t, began, "%s did not raise its silence timeout after a false alarm", others[0].ID)
	}
}

func TestLeaderWhosePacketsAreDroppedIsReplacedEarly(t *testing.T) {
	l, a, b, c := netns.ThreeHosts(t)
	hosts := map[string]*netns.Host{"a": a, "b": b, "c": c}
	clients := map[string]framework.Client{}
	for id, h := range hosts {
		h.Serve(fmt.Sprintf("--node %s --advertise %s --peer-insecure --peers a=a.test,b=b.test,c=c.test", id, h.Name))
		r := redis.NewClient(&redis.Options{Addr: h.Name + ":6380", Password: "pw", Dialer: l.Dial, MaxRetries: -1, DisableIdentity: true, Protocol: 2})
		t.Cleanup(func() { r.Close() })
		clients[id] = framework.Client{T: t, Client: r}
	}
	l.ChargeEach(100, a, b, c)
	var leader string
	framework.Eventually(t, 20*time.Second, "a leader", func() bool {
		leader = clients["a"].InfoFields()["raft_leader_id"]
		return leader != ""
	})
	var survivors []framework.Client
	for id, c := range clients {
		if id != leader {
			survivors = append(survivors, c)
		}
	}
	// A port that has left the bridge stays up, so no side gets an error.
	checkSilentFailover(t, survivors, func() { l.Hub.Shell("ip link set v$1 nomaster", hosts[leader].PID) })
}
