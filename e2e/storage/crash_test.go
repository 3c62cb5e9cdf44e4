//go:build e2e && slow

package storage

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// startCrashing starts a node that kills itself at a crash point.
func startCrashing(c *framework.Cluster, bin string, nd *framework.Node, point string) {
	c.T.Helper()
	nd.Process = framework.LaunchProgram(c.T, bin, []string{"LIMITD_FAILPOINT=" + point}, c.Dir, nd.ID, nd.Args...)
}

// died waits until the node has killed itself.
func died(t *testing.T, nd *framework.Node, point string) {
	t.Helper()
	if code := nd.Wait(20 * time.Second); code != -1 {
		t.Fatalf("at %s %s ended with code %d, not by its crash point:\n%s", point, nd.ID, code, framework.Tail(nd.Out.String(), 20))
	}
}

// TestACrashWhileASnapshotIsWrittenLosesNothing: at each step of a snapshot, and
// of saving one, the node dies right after admissions were answered.
func TestACrashWhileASnapshotIsWrittenLosesNothing(t *testing.T) {
	t.Parallel()
	points := []string{"commit.begin", "commit.put", "commit.done", "save.written", "save.synced", "save.renamed"}
	if testing.Short() {
		points = []string{"commit.put", "commit.done"}
	}
	crashWhileSaving(t, points)
}

// TestACrashWhileALargeSnapshotIsWrittenLosesNothing: the same of a snapshot that is
// made as a new file.
func TestACrashWhileALargeSnapshotIsWrittenLosesNothing(t *testing.T) {
	t.Parallel()
	points := []string{"rebuild.added", "rebuild.begin", "rebuild.batch", "rebuild.built", "rebuild.synced", "rebuild.renamed", "rebuild.dirsynced", "rebuild.swapped", "rebuild.done"}
	if testing.Short() {
		points = []string{"rebuild.built", "rebuild.renamed"}
	}
	crashWhileSaving(t, points, "--snapshot-portion", "1")
}

func crashWhileSaving(t *testing.T, points []string, args ...string) {
	t.Helper()
	bin := framework.BuildWithTag(t, "failpoint")
	c := framework.NewCluster(t, 1, "")
	nd := c.Nodes[0]
	nd.Args = append(nd.Args, args...)
	const limit = 1_000_000
	var all framework.Tally
	for _, point := range points {
		startCrashing(c, bin, nd, point)
		c.AwaitReady(nd)
		for range 50 {
			all.Call(nd.Client, "k", limit)
		}
		if err := nd.Client.Do(context.Background(), "RL.SNAPSHOT", "SAVE").Err(); err == nil {
			t.Fatalf("a snapshot was saved past the crash point %s", point)
		}
		died(t, nd, point)
		c.Start(nd)
		c.AwaitReady(nd)
		framework.CheckCount(t, nd.Client, "k", limit, all)
		nd.Terminate()
	}
}

// TestACrashWhileASnapshotIsInstalledLosesNothing: a follower that is far behind
// gets the leader's snapshot and dies at each step of putting it in place.
func TestACrashWhileASnapshotIsInstalledLosesNothing(t *testing.T) {
	t.Parallel()
	bin := framework.BuildWithTag(t, "failpoint")
	points := []string{"install.begin", "install.batch", "install.built", "install.synced", "install.swapped", "install.hooked"}
	if testing.Short() {
		points = []string{"install.built", "install.swapped"}
	}
	c := framework.NewCluster(t, 3, "")
	const kept = 100 // entries of the log behind a snapshot
	for _, nd := range c.Nodes {
		nd.Args = append(nd.Args, "--snapshot-every", strconv.Itoa(kept))
	}
	c.StartAll()
	leader := c.Leader()
	victim := c.Others(leader)[0]
	const limit = 1_000_000
	var all framework.Tally
	all.Call(leader.Client, "k", limit)
	c.AwaitSameHash(c.Nodes...)
	victim.Terminate()

	// One entry per call, more of them than the log keeps behind a snapshot.
	framework.Eventually(t, time.Minute, "entries", func() bool {
		for range 100 {
			all.Call(leader.Client, "k", limit)
		}
		return all.Allowed > 5*kept
	})
	for _, nd := range c.Others(victim) { // either may lead
		if err := nd.Client.Do(context.Background(), "RL.SNAPSHOT", "SAVE").Err(); err != nil {
			t.Fatal(err)
		}
	}
	behind := filepath.Join(t.TempDir(), "behind")
	if err := os.CopyFS(behind, os.DirFS(victim.DataDir)); err != nil {
		t.Fatal(err)
	}
	for _, point := range points {
		if err := os.RemoveAll(victim.DataDir); err != nil {
			t.Fatal(err)
		}
		if err := os.CopyFS(victim.DataDir, os.DirFS(behind)); err != nil {
			t.Fatal(err)
		}
		startCrashing(c, bin, victim, point)
		died(t, victim, point)
		c.Start(victim)
		c.AwaitReady(victim)
		all.Call(leader.Client, "k", limit)
		c.AwaitSameHash(c.Nodes...)
		victim.Terminate()
	}
	c.Start(victim)
	c.AwaitReady(victim)
	framework.CheckCount(t, victim.Client, "k", limit, all)
}
