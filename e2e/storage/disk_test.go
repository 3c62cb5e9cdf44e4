//go:build e2e

package storage

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// TestNodeWhoseDiskFailsStopsAndSaysWhy: a node that cannot keep what it
// promises stops by itself, the others go on, and it is back when its disk is.
func TestNodeWhoseDiskFailsStopsAndSaysWhy(t *testing.T) {
	t.Parallel()
	const limit = 1_000_000
	d := newDisk(t, "")
	c := framework.NewCluster(t, 3, "")
	victim := c.Nodes[0]
	start := func() {
		victim.Process = framework.Launch(t, c.Dir, victim.ID, "serve", "--config", c.ConfigFile, "--node", victim.ID, "--data-dir", filepath.Join(d.Mount, victim.ID))
	}
	start()
	for _, nd := range c.Others(victim) {
		c.Start(nd)
	}
	c.AwaitAllReady()
	var all framework.Tally
	admitted := func(nd *framework.Node) { // a call that meets the failing leader may be in doubt
		t.Helper()
		before := all.Allowed
		framework.Eventually(t, 20*time.Second, nd.ID+" admits", func() bool {
			all.Call(nd.Client, "k", limit)
			return all.Allowed > before
		})
	}
	for _, nd := range c.Nodes {
		admitted(nd)
	}

	d.cut()
	if code := victim.Wait(20 * time.Second); code != 3 {
		t.Errorf("the node whose disk failed ended with code %d, want 3", code)
	}
	if last := framework.Tail(victim.Out.String(), 1); !strings.HasPrefix(last, "limitd: this node has stopped itself: ") {
		t.Errorf("its last line is %q", last)
	}
	for _, nd := range c.Others(victim) {
		admitted(nd)
	}

	d.back()
	start()
	c.AwaitReady(victim)
	admitted(victim)
	c.AwaitSameHash(c.Nodes...)
	framework.CheckCount(t, victim.Client, "k", limit, all)
	t.Log(all)
}
