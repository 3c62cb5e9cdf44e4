//go:build compat

package compat

import (
	"fmt"
	"os"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// With the feature level held, each release from 0.5.0 on can be reinstalled after all nodes were upgraded.
func TestReleaseIsReinstalledWhileTheLevelIsHeld(t *testing.T) {
	forEachReleaseSince(t, expiryEntry, func(t *testing.T, rel release) {
		c := rel.start(t, 3, "")
		hold := fmt.Sprint("LIMITD_FEATURE_LEVEL=", rel.entry)
		ledgers, stop := startLedgers(c)
		defer stop()
		install := func(bin string, level int64, env ...string) {
			t.Helper()
			for _, nd := range c.Nodes {
				nd.Kill()
				nd.Process = framework.LaunchProgram(t, bin, env, c.Dir, nd.ID, nd.Args...)
				c.AwaitReady(nd)
				c.AwaitCaughtUp(nd)
			}
			for _, nd := range c.Nodes {
				framework.Eventually(t, 20*time.Second, fmt.Sprint(nd.ID, " has heard of all nodes and is at level ", level), func() bool {
					return nd.Client.HasHeardAll() && nd.Client.WritesEntry() == level
				})
			}
		}

		install(framework.Binary, rel.entry, hold)
		// One directory is made by this build alone.
		leader := c.Leader()
		follower := c.Others(leader)[0]
		follower.Kill()
		c.Change(leader, "remove", follower.ID)
		if err := os.RemoveAll(follower.DataDir); err != nil {
			t.Fatal(err)
		}
		follower.Process = framework.LaunchProgram(t, framework.Binary, []string{hold}, c.Dir, follower.ID, append(follower.Args, "--join", leader.Addr)...)
		c.AwaitVoters(30*time.Second, c.Nodes...)
		checkFeatures := rel.writeFeatures(follower.Client, "held:")
		follower.Client.MustThrottle("cell", 9, 1, 3600, 4)
		c.AwaitSameHash(c.Nodes...)
		var backup string
		for _, nd := range c.Nodes {
			backup = nd.Client.Backup() // also takes a snapshot
			wantLevel(c, nd, rel.entry)
		}
		follower.Client.MustThrottle("cell", 9, 1, 3600, 2)

		install(rel.bin, rel.entry, hold)
		checkFeatures(follower.Client)
		if left := follower.Client.MustThrottle("cell", 9, 1, 3600, 0)[2]; left != 4 {
			t.Errorf("after the rollback, %d calls are left, want 4", left)
		}
		restored := framework.NewCluster(t, 1, framework.PatientLimits)
		rel.restore(restored, restored.Nodes[0], backup)
		restored.StartBuild(rel.bin, restored.Nodes[0])
		restored.AwaitAllReady()
		if left := restored.Nodes[0].Client.MustThrottle("cell", 9, 1, 3600, 0)[2]; left != 6 {
			t.Errorf("in the backup, %d calls are left, want 6", left)
		}

		install(framework.Binary, rel.entry, hold)
		install(framework.Binary, framework.ThisEntry)
		stop()
		follower.Client.MustThrottle("cell", 9, 1, 3600, 1)
		c.AwaitCaughtUp(follower)
		c.AwaitSameHash(c.Nodes...)
		for _, l := range ledgers {
			wantUsed(follower.Client, l.limit, l.limit, l.used)
		}

		follower.Kill()
		refusals := map[int64]string{expiryEntry - 1: "expected", framework.ThisEntry + 1: "expected", 0: "expected"}
		if rel.entry < framework.ThisEntry {
			refusals[rel.entry] = "the cluster is already at"
		}
		for level, refusal := range refusals {
			wantRefusal(framework.Launch(t, c.Dir, follower.ID, append(follower.Args, "--feature-level", fmt.Sprint(level))...), fmt.Sprintf("--feature-level %d: %s", level, refusal))
		}
		if rel.entry == framework.ThisEntry { // the way back needs no hold
			c.StartBuild(rel.bin, follower)
		}
		c.StartAll()
		c.AwaitSameHash(c.Nodes...)
	})
}
