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
	margin := r.proxy.cfg.Timeout / 16 // see link.Request.Timeout
	ask := func(command, want string) {
		c, began := r.dial(r.addr), time.Now()
		c.send(command)
		switch got := c.reply(); {
		case strings.Contains(got, want):
		case strings.Contains(got, "no node has answered") && timing.Machine().Longest(timing.Since(began)) >= margin:
			testenv.Inconclusive(t, "got %s, want %s; the machine stalled", got, want)
		default:
			t.Errorf("got %s, want %s", got, want)
		}
	}
	ask("RL.CHECK p user=a", "degraded")
	ask("SET k "+strings.Repeat("x", 20<<10), "-TRYAGAIN")
}
