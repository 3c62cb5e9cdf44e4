//go:build compat

package e2e

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// release is a released commit, whose programs, data and nodes this build must work with.
type release struct {
	commit   string
	version  string // its name in the changelog
	entry    int64  // the newest entry version that it reads
	src, bin string // set by forEachRelease
}

var releases = []release{
	{commit: "f8d3a70", version: "0.1.0", entry: 2},
	{commit: "ff920a1", version: "0.2.0", entry: 3},
	{commit: "597e73e", version: "0.3.0", entry: 4},
	{commit: "4f0d017", version: "0.4.0", entry: 5},
	{commit: "2d817c0", version: "0.5.0", entry: 6},
}

// reportedVersion is the version that the release's binary prints.
func (r release) reportedVersion() string {
	if r.version == "0.5.0" { // it was released without a new number
		return "0.4.0"
	}
	return r.version
}

// hasFeatures reports whether the release has policies, holds, data commands and HTTP.
func (r release) hasFeatures() bool { return r.entry >= 3 }

func (r release) build() error {
	if err := os.Mkdir(r.src, 0o700); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"git", "-C", "..", "archive", "-o", r.src + ".tar", r.commit},
		{"tar", "-xf", r.src + ".tar", "-C", r.src},
		// With -trimpath, the build cache serves any directory, and .ci/run has compiled the dependencies.
		{"go", "build", "-C", r.src, "-buildvcs=false", "-trimpath", "-ldflags=-s", "-o", r.bin, "./cmd/limitd"},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%v: %w\n%s", args, err, out)
		}
	}
	return nil
}

var releaseBuilds sync.Map // by commit: a function that builds it once

// forEachRelease runs a test for all releases, in parallel.
func forEachRelease(t *testing.T, test func(*testing.T, release)) { forEachReleaseSince(t, 0, test) }

// forEachReleaseSince leaves out the releases that do not read an entry version.
func forEachReleaseSince(t *testing.T, entry int64, test func(*testing.T, release)) {
	t.Parallel()
	runReleases(t, entry, test)
}

// runReleases is forEachReleaseSince for a test that is parallel already, and has prepared what its subtests share.
func runReleases(t *testing.T, entry int64, test func(*testing.T, release)) {
	runReleasesIf(t, func(rel release) bool { return rel.entry >= entry }, test)
}

func runReleasesIf(t *testing.T, selected func(release) bool, test func(*testing.T, release)) {
	for _, rel := range releases {
		if !selected(rel) {
			continue
		}
		t.Run(rel.commit, func(t *testing.T) {
			t.Parallel()
			rel.src, rel.bin = filepath.Join(tools.dir, rel.commit), filepath.Join(tools.dir, "limitd-"+rel.commit)
			build, _ := releaseBuilds.LoadOrStore(rel.commit, sync.OnceValue(rel.build))
			if err := build.(func() error)(); err != nil {
				t.Fatalf("build the release (a shallow clone needs git fetch --unshallow): %v", err)
			}
			test(t, rel)
		})
	}
}

func forEachReleaseAndStore(t *testing.T, test func(t *testing.T, rel release, settings string)) {
	forEachRelease(t, func(t *testing.T, rel release) {
		forEachStore(t, func(t *testing.T, settings string) { test(t, rel, settings) })
	})
}

// start starts a cluster of the release.
func (r release) start(t *testing.T, nodes int, settings string) *cluster {
	t.Helper()
	c := newCluster(t, nodes, settings+"\n[limits]\nid_ttl = '30m'\nrequest_timeout = '4s'")
	for _, nd := range c.nodes {
		c.startBuild(r.bin, nd)
	}
	c.awaitAllDecide()
	return c
}

// restore has the release restore a backup into a node's data directory.
func (r release) restore(c *cluster, nd *node, backup string) {
	c.t.Helper()
	if out, err := exec.Command(r.bin, "snapshot", "restore", backup, "--data-dir", nd.data, "--node", nd.id, "--config", c.file).CombinedOutput(); err != nil {
		c.t.Fatalf("%v\n%s", err, out)
	}
}

// write stores every kind of record that the release has, and returns the check for them.
func (r release) write(old client, prefix string) (check func(client)) {
	if !r.hasFeatures() {
		return writeSample(old, prefix, 1100) // it has no limits.max_records_per_key
	}
	limits, features := writeSample(old, prefix, 100), writeFeatures(old, prefix)
	return func(c client) {
		limits(c)
		features(c)
	}
}

// slowLimits returns a limit of each algorithm that regains nothing during a test.
var slowLimits = sync.OnceValue(func() []string {
	now, hours := time.Now().Unix()/3600, int64(1000)
	for now/hours != (now+1)/hours {
		hours++
	}
	zone := "Asia/Dhaka"
	if now%24 > 12 { // its midnight is at 18:00 UTC
		zone = "America/Chicago"
	}
	return []string{
		"gcra:1/1h,burst=50000", "token:1/1h,burst=50000", "leaky:1/1h,queue=50000", "log:50000/1d",
		fmt.Sprintf("fixed:50000/%dh", hours), fmt.Sprintf("sliding:50000/%dh", hours), "fixed:50000/day,tz=" + zone,
	}
})

// wantUsed checks how many units a key has used, by comparison with an unused key.
func (c client) wantUsed(key, limit string, want int64) {
	c.t.Helper()
	if used := c.ints("RL.PEEK", "unused", limit)[2] - c.ints("RL.PEEK", key, limit)[2]; used != want {
		c.t.Errorf("%s has used %d of %s, want %d", key, used, limit, want)
	}
}

// writeSample charges keys under a prefix. The function it returns checks that a
// node has their counts and IDs, and can go on changing them.
func writeSample(old client, prefix string, records int) (check func(client)) {
	const logLimit, logEntries = "log:5000/1d", 2500
	wide := func(i int) string { return fmt.Sprintf("10/%dh", 24+i) }
	limits, replies := slowLimits(), map[string][]int64{}
	take := func(r client, limit string) []int64 {
		return r.ints("RL.TAKE", prefix+limit, limit, "COST", 5, "ID", prefix+limit)
	}
	for _, limit := range limits {
		old.ints("RL.TAKE", prefix+limit, limit, "COST", 9)
		old.ints("RL.REFUND", prefix+limit, limit, 2)
		replies[limit] = take(old, limit)
	}
	for range logEntries {
		old.ints("RL.TAKE", prefix+"long", logLimit)
	}
	for i := range records {
		old.ints("RL.TAKE", prefix+"wide", wide(i), "COST", 1+i%9)
	}
	old.mustThrottle(prefix+"cell", 9, 1, 3600, 4)

	return func(r client) {
		for _, limit := range limits {
			key := prefix + limit
			r.wantUsed(key, limit, 12)
			if again := take(r, limit); !slices.Equal(again[:3], replies[limit][:3]) {
				r.t.Errorf("%s: the retry got %v, the call %v", key, again, replies[limit])
			}
			r.wantUsed(key, limit, 12)
			r.ints("RL.REFUND", key, limit, 5, "ID", key)
			r.ints("RL.TAKE", key, limit)
			r.wantUsed(key, limit, 8)
		}
		r.wantUsed(prefix+"long", logLimit, logEntries)
		r.ints("RL.TAKE", prefix+"long", logLimit)
		r.wantUsed(prefix+"long", logLimit, logEntries+1)
		for i := range records {
			r.wantUsed(prefix+"wide", wide(i), int64(1+i%9))
		}
		r.ints("RL.TAKE", prefix+"wide", wide(0))
		r.wantUsed(prefix+"wide", wide(0), 2)
		if left := r.mustThrottle(prefix+"cell", 9, 1, 3600, 1)[2]; left != 5 {
			r.t.Errorf("CL.THROTTLE has %d left, want 5", left)
		}
	}
}

func (c *cluster) wantLevel(nd *node, want int64) {
	c.t.Helper()
	if got := nd.r.writesEntry(); got != want {
		c.t.Errorf("%s is at feature level %d, want %d", nd.id, got, want)
	}
}

func TestReleaseDataAndBackupOpen(t *testing.T) {
	forEachReleaseAndStore(t, func(t *testing.T, rel release, settings string) {
		c := rel.start(t, 1, settings)
		nd := c.nodes[0]
		inSnapshot := rel.write(nd.r, "snapshot:")
		backup := nd.r.backup()
		inLog := rel.write(nd.r, "log:")
		nd.kill()

		c.startAll()
		c.wantLevel(nd, thisEntry)
		inSnapshot(nd.r)
		inLog(nd.r)

		if !rel.hasFeatures() { // later releases have this build's file formats
			c.wantNewFilesRefused(rel, nd)
		}

		// Rollback: the release restores the backup from before the upgrade.
		c = newCluster(t, 1, settings+"\n"+patientLimits)
		nd = c.nodes[0]
		rel.restore(c, nd, backup)
		c.startBuild(rel.bin, nd)
		c.awaitDecides(nd)
		for _, limit := range slowLimits() {
			nd.r.wantUsed("snapshot:"+limit, limit, 12)
		}

		c = newCluster(t, 1, settings+"\n"+patientLimits)
		nd = c.nodes[0]
		if _, stderr, code := limitd(t, "snapshot", "restore", backup, "--data-dir", nd.data, "--node", nd.id, "--config", c.file); code != 0 {
			t.Fatal(stderr)
		}
		c.startAll()
		c.wantLevel(nd, thisEntry)
		inSnapshot(nd.r)
	})
}

// wantNewFilesRefused stops an upgraded node. The release must refuse its backup, and its
// directory even if no new entry is left to replay.
func (c *cluster) wantNewFilesRefused(rel release, nd *node) {
	newBackup := nd.r.backup()
	nd.terminate()
	c.wantRefusedAsNewer(rel, nd)
	out, err := exec.Command(rel.bin, "snapshot", "restore", newBackup, "--data-dir", c.t.TempDir(), "--node", nd.id, "--config", c.file).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "unknown format version") {
		c.t.Errorf("the release must refuse a backup with newer records: %v\n%s", err, out)
	}
}

// wantRefusedAsNewer checks that the release refuses a stopped node's upgraded log,
// does not call it corrupt, and changes nothing.
func (c *cluster) wantRefusedAsNewer(rel release, nd *node) {
	c.t.Helper()
	before := readFiles(c.t, nd.data)
	c.startBuild(rel.bin, nd)
	nd.wantRefusal(`raft log \S+: a newer limitd is needed`)
	if out := nd.out.String(); strings.Contains(out, "damaged") {
		c.t.Errorf("the release reports corruption:\n%s", out)
	}
	if !maps.EqualFunc(before, readFiles(c.t, nd.data), bytes.Equal) {
		c.t.Error("the release changed the data directory")
	}
}

// wantRefusal waits for the process to fail with a message.
func (p *process) wantRefusal(pattern string) {
	p.t.Helper()
	if code := p.wait(20 * time.Second); code == 0 || !regexp.MustCompile(pattern).MatchString(p.out.String()) {
		p.t.Errorf("%s ended with code %d, want a failure that says %q", p.name, code, pattern)
	}
}
