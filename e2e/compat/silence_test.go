//go:build compat

package compat

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// A release before 0.3.0 answers no ping. Its followers must not take that for silence.
func TestReleaseLeaderIsNotSuspected(t *testing.T) {
	forEachRelease(t, func(t *testing.T, rel release) {
		if rel.entry >= billingEntry {
			return // it answers pings
		}
		c := rel.start(t, 3, "")
		old, upgraded := c.Nodes[0], c.Nodes[1:]
		for _, nd := range upgraded {
			nd.Terminate()
			c.StartBuild(framework.Binary, nd)
			c.AwaitReady(nd)
			framework.Eventually(t, 20*time.Second, nd.ID+" has heard of all nodes", nd.Client.HasHeardAll)
		}
		c.MakeLeader(old)
		if err := old.Cmd.Process.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		defer old.Cmd.Process.Signal(syscall.SIGCONT)
		for _, nd := range upgraded {
			c.AwaitReady(nd)
			if strings.Contains(nd.Out.String(), "leader is silent") {
				t.Errorf("%s suspected a leader that runs %s", nd.ID, rel.commit)
			}
		}
	})
}
