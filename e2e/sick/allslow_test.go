//go:build sick

package sick

import (
	"testing"
	"time"

	"limitd/e2e/framework"
)

// If all nodes are equally slow, no other leader would be faster, so the leader stays. Counts are exact,
// and the applications recover when the nodes do. Until then, latency has no bound: four synchronous
// workers cannot serve 40 requests a second if each call takes over 100 ms.
func TestAllSlow(t *testing.T) {
	t.Run("disk-150ms", func(t *testing.T) { testAllSlow(t, slowDisk(150*ms), *slowDisks) })
	t.Run("disk-800ms", func(t *testing.T) { testAllSlow(t, slowDisk(800*ms), 20*time.Second) })
	t.Run("cpu-quota", func(t *testing.T) { testAllSlow(t, cpuQuota(0.05), 20*time.Second) })
	t.Run("cpu-mild", func(t *testing.T) { testAllSlow(t, pauses(150*ms, 50*ms), 20*time.Second) })
}

func testAllSlow(t *testing.T, f fault, length time.Duration) {
	c := startCluster(t, f.needs)
	apps, control := startApps(c)
	before := observeNormal()
	term := c.term()
	sick := observe(c.inject(f, c.nodes...), length)
	c.heal()
	healed := time.Now()
	// Flask first has to work through its listen queue.
	after := observe(healed.Add(min(length/2, 30*time.Second)), *window)

	if now := c.term(); now != term {
		framework.FailUnlessStalled(t, sick.from, "the term rose from %d to %d, want no transfer or election", term, now)
	}
	for _, app := range apps {
		all := app.finish()
		t.Logf("%s while slow: p99 %v; %v", app.name, all.during(sick).percentile(99), all.during(sick))
		control.checkRecovery(app, before, healed, after)
		checkOutcomes(t, app.name, all, admitted, denied, failedOpen, timedOut)
		checkOutcomes(t, app.name+" after healing", all.during(after), admitted, denied)
		checkCount(c, app)
	}
}
