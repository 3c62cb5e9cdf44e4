//go:build e2e

package failover

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// TestPausedNodesComeBackWithoutHarm stops the process of a node in its tracks
// (as a suspended machine or a long stall does), lets the others go on, and lets
// it wake up in the middle of what it was doing.
func TestPausedNodesComeBackWithoutHarm(t *testing.T) {
	t.Parallel()
	rounds := 6
	if testing.Short() {
		rounds = 2
	}
	c := framework.StartCluster(t, 3)
	for round := range rounds {
		limit := int64(1_000_000)
		if round >= rounds/2 {
			limit = 300 // it is reached: an admission too many would show as one
		}
		key := fmt.Sprintf("paused:%d", round)
		paused := c.Leader()
		if round%3 == 2 {
			paused = c.Others(paused)[0]
		}
		others := c.Others(paused)
		l := framework.StartLoad(t, key, limit, 8, others[0].Addr, others[1].Addr)
		beside := framework.StartLoad(t, key, limit, 2, paused.Addr) // these wait with it
		framework.Eventually(t, 20*time.Second, "answers before the pause", func() bool { return l.Decisions() > 100 })
		if err := paused.Cmd.Process.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		before := l.Decisions()
		framework.Eventually(t, 20*time.Second, "answers of the others", func() bool { return l.Decisions() > before+300 })
		if err := paused.Cmd.Process.Signal(syscall.SIGCONT); err != nil {
			t.Fatal(err)
		}
		before = beside.Decisions()
		framework.Eventually(t, 20*time.Second, "answers of the node that was paused", func() bool { return beside.Decisions() > before+50 })
		beside.Stop()
		l.Stop()
		all := l.Sum()
		all.Add(beside.Sum())
		t.Logf("round %d: %v", round, all)
		if len(all.Unexpected) > 0 {
			t.Errorf("round %d: %v", round, all)
		}
		framework.CheckCount(t, others[0].Client, key, limit, all)
		c.AwaitSameHash(c.Nodes...)
	}
}
