//go:build slow

package proxy

import (
	"strings"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/timing"
)

// The node answers shortly before the proxy gives up, so this test depends on real time.
func TestSlowLeaderAnswersWithinTheProxysTimeout(t *testing.T) {
	stop, err := timing.Watch(t.TempDir())
	testenv.Must(t, err)
	defer stop()
	r := newRig(t, shortTimeout)
	c := r.dial(r.addr)
	c.Write([]byte(setOpenPolicy))
	c.expect(":1")
	r.Disk.Lock()
	defer r.Disk.Unlock()
	ask := func(command, want string) {
		c, began := r.dial(r.addr), time.Now()
		c.send(command)
		if got := c.reply(); !strings.Contains(got, want) {
			timing.Machine().CheckFailures(t, "got "+got+", want "+want, timing.Since(began))
		}
	}
	ask("RL.CHECK p user=a", "degraded")
	ask("SET k "+strings.Repeat("x", 20<<10), "-TRYAGAIN")
}
