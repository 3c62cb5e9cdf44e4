//go:build e2e || race

package failover

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// TestKillOfTheLeaderUnderLoadNeverOveradmits kills the leader while many
// requests are in flight, again and again, and does the sum.
func TestKillOfTheLeaderUnderLoadNeverOveradmits(t *testing.T) {
	t.Parallel()
	rounds, perNode := 6, 16
	if testing.Short() {
		rounds = 1
	}
	c := framework.StartCluster(t, 3)
	for round := range rounds {
		// The second half of the rounds reaches the limit, so that an admission
		// too many would show as one.
		limit := int64(1_000_000)
		if round >= rounds/2 {
			limit = 500
		}
		key := fmt.Sprintf("round:%d", round)
		leader := c.Leader()
		others := c.Others(leader)
		l := framework.StartLoad(t, key, limit, perNode, leader.Addr, others[0].Addr, others[1].Addr)
		framework.Eventually(t, 20*time.Second, "answers before the kill", func() bool { return l.Decisions() > 200 })
		leader.Kill()
		before := l.Decisions()
		framework.Eventually(t, 20*time.Second, "answers after the kill", func() bool { return l.Decisions() > before+300 })
		byNode := l.Stop()
		all := l.Sum()
		t.Logf("round %d: %v", round, all)
		for _, o := range others {
			if got := byNode[o.Addr]; got.Broken > 0 || len(got.Unexpected) > 0 {
				t.Errorf("%s lives, so each call must be answered, by a reply, TRYAGAIN, CLUSTERDOWN or INDOUBT: %v", o.ID, got)
			}
		}
		framework.CheckCount(t, others[0].Client, key, limit, all)
		if limit == 500 && all.Allowed+all.InDoubt+all.Broken < limit {
			t.Errorf("round %d never reached the limit: %v", round, all)
		}
		c.Start(leader)
		c.AwaitReady(leader)
		c.AwaitSameHash(c.Nodes...)
	}
}

// TestLostMajorityIsSaidAndNeverLooksLikeALimit asks a lonely node about a full bucket.
func TestLostMajorityIsSaidAndNeverLooksLikeALimit(t *testing.T) {
	t.Parallel()
	const limit, requestTimeout = 1000, time.Second
	c := framework.StartCluster(t, 3)
	for _, survivor := range []string{"leader", "follower"} {
		t.Run(survivor+" survives", func(t *testing.T) {
			leader := c.Leader()
			alone := leader
			if survivor == "follower" {
				alone = c.Others(leader)[0]
			}
			key := "full:" + survivor
			all := framework.Tally{}
			all.Call(alone.Client, key, limit)
			for _, nd := range c.Others(alone) {
				nd.Kill()
			}
			// Long enough for the lease to run out and for elections to fail.
			for lost := time.Now(); time.Since(lost) < 5*time.Second; {
				all.Call(alone.Client, key, limit)
			}
			t.Log(all)
			if all.Denied > 0 || all.Broken > 0 || len(all.Unexpected) > 0 || all.Refused["TRYAGAIN"] > 0 && all.Refused["CLUSTERDOWN"] == 0 {
				t.Errorf("without a majority: %v", all)
			}
			if all.Allowed > 1 {
				t.Errorf("%d calls allowed without a majority", all.Allowed-1)
			}
			if all.Refused["CLUSTERDOWN"] == 0 {
				t.Errorf("nobody was told CLUSTERDOWN: %v", all)
			}
			framework.CheckSlowest(t, all, requestTimeout+500*time.Millisecond)
			for _, nd := range c.Others(alone) {
				c.Start(nd)
			}
			c.AwaitAllReady()
			framework.CheckCount(t, alone.Client, key, limit, all)
		})
	}
}

// TestCountSurvivesKillOfAllNodes kills all three right after an answer.
func TestCountSurvivesKillOfAllNodes(t *testing.T) {
	t.Parallel()
	rounds := 4
	if testing.Short() {
		rounds = 1
	}
	const limit = 1000
	c := framework.StartCluster(t, 3)
	want := int64(limit)
	for round := range rounds {
		asked := c.Nodes[round%3]
		for range 10 {
			want--
			if r := asked.Client.MustThrottle("kept", limit-1, 1, 3600, 1); r[2] != want {
				t.Fatalf("round %d: %v, want remaining %d", round, r, want)
			}
		}
		for _, nd := range c.Nodes {
			nd.Cmd.Process.Kill()
		}
		for _, nd := range c.Nodes {
			<-nd.Done
		}
		c.StartAll()
		if r := c.Nodes[(round+1)%3].Client.MustThrottle("kept", limit-1, 1, 3600, 0); r[2] != want {
			t.Fatalf("after the kill of all: %v, want remaining %d", r, want)
		}
	}
	c.AwaitSameHash(c.Nodes...)
}

// Calls with an ID are answered, and charged once, while the leader is killed.
func TestCallsWithAnIDDoNotNoticeAKilledLeader(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 3, "[limits]\nrequest_timeout = '8s'\nleader_wait = '8s'")
	c.StartAll()
	leader := c.Leader()
	others := c.Others(leader)
	const limit, callers, each = "log:1000/1d", 8, 40
	var made atomic.Int64
	var done sync.WaitGroup
	began := time.Now()
	for i := range callers {
		conn := framework.Dial(t, others[i%2].Addr)
		done.Go(func() {
			for j := range each {
				for try := 0; try < 10; try++ {
					asked := time.Now()
					err := conn.Do(t.Context(), "RL.TAKE", "k", limit, "ID", fmt.Sprint(i, "-", j)).Err()
					if err == nil {
						break
					}
					framework.FailUnlessStalled(t, asked, "a call with an ID failed: %v", err)
				}
				if made.Add(1) == callers*each/2 {
					leader.Kill()
				}
			}
		})
	}
	done.Wait()
	if used := 1000 - remaining(others[0].Client, "k", limit); used != callers*each {
		t.Errorf("%d calls used %d units", callers*each, used)
	}
	if others[0].Client.InfoFields()["fast_elections"]+others[1].Client.InfoFields()["fast_elections"] == "00" {
		framework.FailUnlessStalled(t, began, "the survivors waited for the heartbeat timeout")
	}
}
