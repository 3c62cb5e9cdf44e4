//go:build sick

package sick

import (
	"slices"
	"testing"
	"time"
)

// Under on_error = "open", every check gets an answer while disks are slow.
func TestOnErrorOpen(t *testing.T) {
	t.Run("leader", func(t *testing.T) { testOnErrorOpen(t, 1) })
	t.Run("all", func(t *testing.T) { testOnErrorOpen(t, 3) })
}

func testOnErrorOpen(t *testing.T, slowNodes int) {
	slow := slowDisk(800 * ms)
	c := startCluster(t, slow.needs)
	nodes := c.leaderFirst()
	loads := slices.Concat(
		[]load{startProxyChecks(c, "open")},
		startDirectChecks(c, nodes[0], "open"),
		startDirectChecks(c, nodes[1], "open"),
	)
	time.Sleep(time.Second)
	sick := observe(c.inject(slow, nodes[:slowNodes]...), 10*time.Second)
	time.Sleep(proxyTimeout)
	c.heal()
	for _, l := range loads {
		t.Logf("%s: %v", l.name, l.finish().during(sick))
		checkOutcomes(t, l.name, l.finish(), admitted, failedOpen)
	}
}
