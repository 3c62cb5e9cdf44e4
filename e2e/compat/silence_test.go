//go:build compat

package e2e

import (
	"strings"
	"syscall"
	"testing"
	"time"
)

// A release before 0.3.0 answers no ping. Its followers must not take that for silence.
func TestReleaseLeaderIsNotSuspected(t *testing.T) {
	forEachRelease(t, func(t *testing.T, rel release) {
		if rel.entry >= billingEntry {
			return // it answers pings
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
