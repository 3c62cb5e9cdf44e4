//go:build linux

package e2e

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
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
	if survivors[0].info()["silence_elections"]+survivors[1].info()["silence_elections"] == "00" && machine.calm(began) {
		t.Error("the survivors waited for the heartbeat timeout")
	}
}

func TestStoppedLeaderIsReplacedEarly(t *testing.T) {
	if testing.Short() {
		t.Skip("runs in make e2e")
	}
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
	eventually(t, 20*time.Second, "the backoff", func() bool {
		return number(t, others[0].r.info(), "silence_timeout_ms") > 300 || !machine.calm(began)
	})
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

// A release before 0.3.0 answers no ping. Its followers must not take that for silence.
func TestReleaseLeaderIsNotSuspected(t *testing.T) {
	forEachRelease(t, func(t *testing.T, rel release) {
		if rel.entry >= billingEntry {
			t.Skip("it answers pings")
		}
		c := rel.start(t, 3, "")
		old, upgraded := c.nodes[0], c.nodes[1:]
		for _, nd := range upgraded {
			nd.terminate()
			c.startBuild(tools.limitd, nd)
			c.awaitDecides(nd)
			eventually(t, 20*time.Second, nd.id+" has heard of all nodes", nd.r.hasHeardAll)
		}
		c.makeLeader(old)
		if err := old.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		defer old.cmd.Process.Signal(syscall.SIGCONT)
		for _, nd := range upgraded {
			c.awaitDecides(nd)
			if strings.Contains(nd.out.String(), "leader is silent") {
				t.Errorf("%s suspected a leader that runs %s", nd.id, rel.commit)
			}
		}
	})
}
