//go:build compat

package compat

import (
	"bytes"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/e2e/framework"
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
	{commit: "8577cc4", version: "0.6.0", entry: 7},
	{commit: "8c85381", version: "0.7.0", entry: 8},
	{commit: "7a2178a", version: "0.8.0", entry: 8},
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

func (r release) isAtLeast(version string) bool {
	return slices.Compare(versionNumbers(r.version), versionNumbers(version)) >= 0
}

// located returns the release with the paths of its source and its binary.
func (r release) located() release {
	r.src = filepath.Join(framework.BuildDir, r.commit)
	r.bin = filepath.Join(framework.BuildDir, "limitd-"+r.commit)
	return r
}

// buildReleases builds all of them before any test uses one. Beside the compilers, the tests'
// nodes and clients would not run for seconds.
var buildReleases = sync.OnceValue(func() error {
	for _, rel := range releases {
		rel = rel.located()
		if err := framework.BuildCommit(rel.commit, rel.src, rel.bin); err != nil {
			return err
		}
	}
	return nil
})

// forEachRelease runs a test for all releases, in parallel.
func forEachRelease(t *testing.T, test func(*testing.T, release)) { forEachReleaseSince(t, 0, test) }

// forEachReleaseSince leaves out the releases that do not read an entry version.
func forEachReleaseSince(t *testing.T, entry int64, test func(*testing.T, release)) {
	t.Parallel()
	runReleases(t, entry, test)
}

// forEachReleaseSinceVersion leaves out the releases before a version. It is for formats that came without a
// new entry version.
func forEachReleaseSinceVersion(t *testing.T, version string, test func(*testing.T, release)) {
	t.Parallel()
	runReleasesIf(t, func(rel release) bool { return rel.isAtLeast(version) }, test)
}

// runReleases is forEachReleaseSince for a test that is parallel already, and has prepared what its subtests share.
func runReleases(t *testing.T, entry int64, test func(*testing.T, release)) {
	runReleasesIf(t, func(rel release) bool { return rel.entry >= entry }, test)
}

func runReleasesIf(t *testing.T, selected func(release) bool, test func(*testing.T, release)) {
	if err := buildReleases(); err != nil {
		t.Fatalf("build the releases (a shallow clone needs git fetch --unshallow): %v", err)
	}
	for _, rel := range releases {
		if !selected(rel) {
			continue
		}
		t.Run(rel.commit, func(t *testing.T) {
			t.Parallel()
			test(t, rel.located())
		})
	}
}

// start starts a cluster of the release.
func (r release) start(t *testing.T, nodes int, settings string) *framework.Cluster {
	t.Helper()
	c := framework.NewCluster(t, nodes, settings+"\n[limits]\nid_ttl = '30m'\nrequest_timeout = '4s'")
	for _, nd := range c.Nodes {
		c.StartBuild(r.bin, nd)
	}
	c.AwaitAllReady()
	return c
}

// awaitLevel waits until the leader is at the release's feature level.
func (r release) awaitLevel(c *framework.Cluster) {
	c.T.Helper()
	framework.Eventually(c.T, 20*time.Second, "the release's level", func() bool { return c.Leader().Client.WritesEntry() == r.entry })
}

// newDiscovering prepares one node with --discover, which starts no cluster by itself.
func newDiscovering(t *testing.T) *framework.Cluster {
	c := framework.NewCluster(t, 1, "")
	nd := c.Nodes[0]
	nd.Args = []string{"serve", "--node", nd.ID, "--data-dir", nd.DataDir, "--listen", nd.Addr, "--peer-listen", nd.PeerAddr, "--discover", nd.PeerAddr, "--voters", "1"}
	nd.Args = append(nd.Args, "--config", framework.TempFile(t, "limitd.toml", framework.PatientLimits))
	return c
}

// startEmpty starts one node of a build, and waits until it asks for a cluster.
func startEmpty(t *testing.T, bin string) *framework.Cluster {
	t.Helper()
	c := newDiscovering(t)
	c.StartBuild(bin, c.Nodes[0])
	c.Nodes[0].AwaitLog("limitd cluster init")
	return c
}

// startRestored has this build restore a backup into a cluster of one node, and waits until that leads.
func startRestored(t *testing.T, backup string) *framework.Node {
	t.Helper()
	c := framework.NewCluster(t, 1, framework.PatientLimits)
	nd := c.Nodes[0]
	framework.MustRun(t, ".", framework.Binary, "snapshot", "restore", backup, "--data-dir", nd.DataDir, "--node", nd.ID, "--config", c.ConfigFile)
	c.Start(nd)
	return c.Leader()
}

// restore has the release restore a backup into a node's data directory.
func (r release) restore(c *framework.Cluster, nd *framework.Node, backup string) {
	c.T.Helper()
	if out, err := exec.Command(r.bin, "snapshot", "restore", backup, "--data-dir", nd.DataDir, "--node", nd.ID, "--config", c.ConfigFile).CombinedOutput(); err != nil {
		c.T.Fatalf("%v\n%s", err, out)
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
func wantUsed(c framework.Client, key, limit string, want int64) {
	c.T.Helper()
	if used := c.Ints("RL.PEEK", "unused", limit)[2] - c.Ints("RL.PEEK", key, limit)[2]; used != want {
		c.T.Errorf("%s has used %d of %s, want %d", key, used, limit, want)
	}
}

func wantLevel(c *framework.Cluster, nd *framework.Node, want int64) {
	c.T.Helper()
	if got := nd.Client.WritesEntry(); got != want {
		c.T.Errorf("%s is at feature level %d, want %d", nd.ID, got, want)
	}
}

// wantRefusedAsNewer checks that the release refuses a stopped node's upgraded log,
// does not call it corrupt, and changes nothing.
func wantRefusedAsNewer(c *framework.Cluster, rel release, nd *framework.Node) {
	c.T.Helper()
	before := framework.ReadDataFiles(c.T, nd.DataDir)
	c.StartBuild(rel.bin, nd)
	wantRefusal(nd.Process, `raft log \S+: a newer limitd is needed`)
	if out := nd.Out.String(); strings.Contains(out, "damaged") {
		c.T.Errorf("the release reports corruption:\n%s", out)
	}
	if !maps.EqualFunc(before, framework.ReadDataFiles(c.T, nd.DataDir), bytes.Equal) {
		c.T.Error("the release changed the data directory")
	}
}

// wantRefusal waits for the process to fail with a message.
func wantRefusal(p *framework.Process, pattern string) {
	p.T.Helper()
	if code := p.Wait(20 * time.Second); code == 0 || !regexp.MustCompile(pattern).MatchString(p.Out.String()) {
		p.T.Errorf("%s ended with code %d, want a failure that says %q", p.Name, code, pattern)
	}
}

// billingEntry is the entry version that brought bans, credits, totals, events, sets and the SDKs.
const billingEntry = 4

// correctionsEntry is the entry version that brought refunds of checks, adjustments, pauses,
// webhooks and regional policies.
const correctionsEntry = 5

// expiryEntry is the entry version that brought the keys bill and on_expiry. Its release also
// brought the files source and superseded.
const expiryEntry = 6

// slotsEntry is the entry version that brought batch slots, the proxy, spares, confirmed backups, and
// holds that keep their units until they are charged.
const slotsEntry = 7

// functionsEntry is the entry version that brought functions, retention records, shards and the
// mirror. Its release also brought version 2 of the proxy's protocol.
const functionsEntry = 8

// bucketVersion is the release that brought the backup bucket, the records of purges, and version 3
// of the proxy's protocol.
const bucketVersion = "0.8.0"
