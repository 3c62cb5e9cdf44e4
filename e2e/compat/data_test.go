//go:build compat

package compat

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

func forEachReleaseAndStore(t *testing.T, test func(t *testing.T, rel release, settings string)) {
	forEachRelease(t, func(t *testing.T, rel release) {
		framework.ForEachStore(t, func(t *testing.T, settings string) { test(t, rel, settings) })
	})
}

// write stores every kind of record that the release has, and returns the check for them.
func (r release) write(old framework.Client, prefix string) (check func(framework.Client)) {
	if !r.hasFeatures() {
		return writeSample(old, prefix, 1100) // it has no limits.max_records_per_key
	}
	limits, features := writeSample(old, prefix, 100), r.writeFeatures(old, prefix)
	return func(c framework.Client) {
		limits(c)
		features(c)
	}
}

// writeSample charges keys under a prefix. The function it returns checks that a
// node has their counts and IDs, and can go on changing them.
func writeSample(old framework.Client, prefix string, records int) (check func(framework.Client)) {
	const logLimit, logEntries = "log:5000/1d", 2500
	wide := func(i int) string { return fmt.Sprintf("10/%dh", 24+i) }
	limits, replies := slowLimits(), map[string][]int64{}
	take := func(r framework.Client, limit string) []int64 {
		return r.Ints("RL.TAKE", prefix+limit, limit, "COST", 5, "ID", prefix+limit)
	}
	for _, limit := range limits {
		old.Ints("RL.TAKE", prefix+limit, limit, "COST", 9)
		old.Ints("RL.REFUND", prefix+limit, limit, 2)
		replies[limit] = take(old, limit)
	}
	for range logEntries {
		old.Ints("RL.TAKE", prefix+"long", logLimit)
	}
	for i := range records {
		old.Ints("RL.TAKE", prefix+"wide", wide(i), "COST", 1+i%9)
	}
	old.MustThrottle(prefix+"cell", 9, 1, 3600, 4)

	return func(r framework.Client) {
		for _, limit := range limits {
			key := prefix + limit
			wantUsed(r, key, limit, 12)
			if again := take(r, limit); !slices.Equal(again[:3], replies[limit][:3]) {
				r.T.Errorf("%s: the retry got %v, the call %v", key, again, replies[limit])
			}
			wantUsed(r, key, limit, 12)
			r.Ints("RL.REFUND", key, limit, 5, "ID", key)
			r.Ints("RL.TAKE", key, limit)
			wantUsed(r, key, limit, 8)
		}
		wantUsed(r, prefix+"long", logLimit, logEntries)
		r.Ints("RL.TAKE", prefix+"long", logLimit)
		wantUsed(r, prefix+"long", logLimit, logEntries+1)
		for i := range records {
			wantUsed(r, prefix+"wide", wide(i), int64(1+i%9))
		}
		r.Ints("RL.TAKE", prefix+"wide", wide(0))
		wantUsed(r, prefix+"wide", wide(0), 2)
		if left := r.MustThrottle(prefix+"cell", 9, 1, 3600, 1)[2]; left != 5 {
			r.T.Errorf("CL.THROTTLE has %d left, want 5", left)
		}
	}
}

func TestReleaseDataAndBackupOpen(t *testing.T) {
	forEachReleaseAndStore(t, func(t *testing.T, rel release, settings string) {
		c := rel.start(t, 1, settings)
		nd := c.Nodes[0]
		inSnapshot := rel.write(nd.Client, "snapshot:")
		backup := nd.Client.Backup()
		inLog := rel.write(nd.Client, "log:")
		nd.Kill()

		c.StartAll()
		wantLevel(c, nd, framework.ThisEntry)
		inSnapshot(nd.Client)
		inLog(nd.Client)

		if !rel.hasFeatures() { // later releases have this build's file formats
			wantNewFilesRefused(c, rel, nd)
		}

		// Rollback: the release restores the backup from before the upgrade.
		c = framework.NewCluster(t, 1, settings+"\n"+framework.PatientLimits)
		nd = c.Nodes[0]
		rel.restore(c, nd, backup)
		c.StartBuild(rel.bin, nd)
		c.AwaitReady(nd)
		for _, limit := range slowLimits() {
			wantUsed(nd.Client, "snapshot:"+limit, limit, 12)
		}

		c = framework.NewCluster(t, 1, settings+"\n"+framework.PatientLimits)
		nd = c.Nodes[0]
		if _, stderr, code := framework.RunCLI(t, "snapshot", "restore", backup, "--data-dir", nd.DataDir, "--node", nd.ID, "--config", c.ConfigFile); code != 0 {
			t.Fatal(stderr)
		}
		c.StartAll()
		wantLevel(c, nd, framework.ThisEntry)
		inSnapshot(nd.Client)
	})
}

// wantNewFilesRefused stops an upgraded node. The release must refuse its backup, and its
// directory even if no new entry is left to replay.
func wantNewFilesRefused(c *framework.Cluster, rel release, nd *framework.Node) {
	newBackup := nd.Client.Backup()
	nd.Terminate()
	wantRefusedAsNewer(c, rel, nd)
	out, err := exec.Command(rel.bin, "snapshot", "restore", newBackup, "--data-dir", c.T.TempDir(), "--node", nd.ID, "--config", c.ConfigFile).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "unknown format version") {
		c.T.Errorf("the release must refuse a backup with newer records: %v\n%s", err, out)
	}
}
