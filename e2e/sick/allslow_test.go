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
	runCase(t, "disk-150ms", true, func(t *testing.T) { testAllSlow(t, slowDisk(150*ms)) })
	runCase(t, "disk-800ms", false, func(t *testing.T) { testAllSlow(t, slowDisk(800*ms)) })
	runCase(t, "cpu-quota", false, func(t *testing.T) { testAllSlow(t, cpuQuota(0.05)) })
	runCase(t, "cpu-mild", false, func(t *testing.T) { testAllSlow(t, pauses(150*ms, 50*ms)) })
}

func testAllSlow(t *testing.T, f fault) {
	c := startCluster(t, f.needs)
	apps := startApps(c)
	term, before := c.term(), span{to: time.Now()}
	sick := observe(c.inject(f, c.nodes...), *outage)
	c.heal()
	healed := time.Now()
	// Flask first has to work through its listen queue.
	after := observe(healed.Add(userTimeout), *window)

	framework.CheckElections(t, "while all nodes are slow", c.term()-term, sick.from)
	for _, app := range apps {
		all := app.finish()
		t.Logf("%s while slow: p99 %v; %v", app.name, all.during(sick).percentile(99), all.during(sick))
		checkRecovery(t, app, healed, after)
		allowed := []outcome{admitted, denied, failedOpen, timedOut}
		checkOutcomes(t, app.name+" before the fault", all.during(before), allowed...)
		if app.name == "flask" {
			allowed = append(allowed, turnedAway)
		}
		checkOutcomes(t, app.name, all, allowed...)
		checkOutcomes(t, app.name+" after healing", all.during(after), admitted, denied)
		checkCount(c, app)
	}
}
