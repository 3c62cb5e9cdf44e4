//go:build compat

package e2e

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// With the feature level held, the previous release can be reinstalled after all nodes were upgraded.
func TestReleaseIsReinstalledWhileTheLevelIsHeld(t *testing.T) {
	forEachReleaseSince(t, releases[len(releases)-1].entry, func(t *testing.T, rel release) {
		c := rel.start(t, 3, "")
		hold := fmt.Sprint("LIMITD_FEATURE_LEVEL=", rel.entry)
		ledgers, stop := c.startLedgers()
		defer stop()
		install := func(bin string, level int64, env ...string) {
			t.Helper()
			for _, nd := range c.nodes {
				nd.kill()
				nd.process = launchBinary(t, bin, env, c.dir, nd.id, nd.args...)
				c.awaitDecides(nd)
				c.awaitCaughtUp(nd)
			}
			for _, nd := range c.nodes {
				eventually(t, 20*time.Second, fmt.Sprint(nd.id, " has heard of all nodes and is at level ", level), func() bool {
					return nd.r.hasHeardAll() && nd.r.writesEntry() == level
				})
			}
		}

		install(tools.limitd, rel.entry, hold)
		// One directory is made by this build alone.
		leader := c.leader()
		follower := c.others(leader)[0]
		follower.kill()
		c.change(leader, "remove", follower.id)
		if err := os.RemoveAll(follower.data); err != nil {
			t.Fatal(err)
		}
		follower.process = launchBinary(t, tools.limitd, []string{hold}, c.dir, follower.id, append(follower.args, "--join", leader.resp)...)
		c.awaitVoters(30*time.Second, c.nodes...)
		checkFeatures := writeFeatures(follower.r, "held:")
		follower.r.mustThrottle("cell", 9, 1, 3600, 4)
		c.awaitSameHash(c.nodes...)
		var backup string
		for _, nd := range c.nodes {
			backup = nd.r.backup() // also takes a snapshot
			c.wantLevel(nd, rel.entry)
		}
		follower.r.mustThrottle("cell", 9, 1, 3600, 2)

		install(rel.bin, rel.entry, hold)
		checkFeatures(follower.r)
		if left := follower.r.mustThrottle("cell", 9, 1, 3600, 0)[2]; left != 4 {
			t.Errorf("after the rollback, %d calls are left, want 4", left)
		}
		restored := newCluster(t, 1, patientLimits)
		rel.restore(restored, restored.nodes[0], backup)
		restored.startBuild(rel.bin, restored.nodes[0])
		restored.awaitAllDecide()
		if left := restored.nodes[0].r.mustThrottle("cell", 9, 1, 3600, 0)[2]; left != 6 {
			t.Errorf("in the backup, %d calls are left, want 6", left)
		}

		install(tools.limitd, rel.entry, hold)
		install(tools.limitd, thisEntry)
		stop()
		follower.r.mustThrottle("cell", 9, 1, 3600, 1)
		c.awaitCaughtUp(follower)
		c.awaitSameHash(c.nodes...)
		for _, l := range ledgers {
			follower.r.wantUsed(l.limit, l.limit, l.used)
		}

		follower.kill()
		for level, refusal := range map[int64]string{rel.entry: "the cluster is already at", rel.entry - 1: "expected", thisEntry + 1: "expected", 0: "expected"} {
			launch(t, c.dir, follower.id, append(follower.args, "--feature-level", fmt.Sprint(level))...).
				wantRefusal(fmt.Sprintf("--feature-level %d: %s", level, refusal))
		}
		c.startAll()
	})
}
