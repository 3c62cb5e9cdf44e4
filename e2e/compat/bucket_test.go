//go:build compat

package compat

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/s3test"
	"limitd/internal/testutil/testenv"
)

// The subtests share an S3 server, because it is slow to start.
func TestReleaseBucketStaysInUse(t *testing.T) {
	forEachReleaseSinceVersion(t, bucketVersion, func(t *testing.T, rel release) {
		s3 := s3test.Start(t)
		t.Run("marker", func(t *testing.T) { checkMarker(t, rel, bucket{t, s3, "marker"}) })
		t.Run("backups", func(t *testing.T) { checkBackups(t, rel, bucket{t, s3, "backups"}) })
	})
}

// The release writes the marker, and dies before it has started a cluster. With this build, only the
// node that the marker names may start one.
func checkMarker(t *testing.T, rel release, b bucket) {
	b.s3.Fail(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/founder") {
			s3test.Hang(w, r, next)
			return
		}
		next.ServeHTTP(w, r)
	})
	founder := newDiscovering(t).Nodes[0]
	b.serve(rel.bin, founder)
	framework.Eventually(t, time.Minute, "the release's marker", func() bool { return b.has("founder") })
	founder.Kill()
	b.s3.Fail(nil)

	other := newDiscovering(t).Nodes[0]
	b.serve(framework.Binary, other)
	other.AwaitLog(`has been used before (it holds \"founder\")`)

	b.serve(framework.Binary, founder)
	founder.Client.Expect("OK", "SET started yes")
}

// The release leaves the backups of two clusters, of which the second was restored from the first.
// This build must wait for the second one's final backup and choose it. Then it upgrades that cluster.
func checkBackups(t *testing.T, rel release, b bucket) {
	first := newDiscovering(t).Nodes[0]
	b.serve(rel.bin, first)
	ancestor := awaitUpload(first, "uploaded a backup")
	first.Kill()

	second := newDiscovering(t).Nodes[0]
	b.serve(rel.bin, second)
	wantRestored(b.startRestore(rel.bin, second), ancestor)
	empty := newDiscovering(t).Nodes[0]
	b.serve(framework.Binary, empty)
	empty.AwaitLog("has backups, so no empty cluster is started")
	empty.Kill()
	periodic := awaitUpload(second, "uploaded a backup")
	checkData := rel.write(second.Client, "final:")

	restored := startEmpty(t, framework.Binary).Nodes[0]
	testenv.Must(t, second.Cmd.Process.Signal(syscall.SIGTERM))
	framework.Eventually(t, time.Minute, "the release's notice", func() bool { return b.has("stopping-") })
	restore := b.startRestore(framework.Binary, restored)
	restore.AwaitLog("a node is still stopping")
	wantRestored(restore, awaitUpload(second, "uploaded a final backup"))
	restored.Client.Expect("41", "GET final:counter")
	checkData(restored.Client)
	second.Wait(time.Minute)

	b.serve(framework.Binary, second, "--backup-every=10s", "--backup-keep=10s")
	upgraded := awaitUpload(second, "uploaded a backup")

	// Rollback: the release prefers this build's backup to its own.
	returned := startEmpty(t, rel.bin).Nodes[0]
	wantRestored(b.startRestore(rel.bin, returned), upgraded)
	returned.Client.Expect("41", "GET final:counter")

	framework.Eventually(t, time.Minute, "the release's expired backup is removed", func() bool { return !b.has(periodic) })
	if !b.has(ancestor) {
		t.Errorf("%s was removed, although it belongs to another cluster", ancestor)
	}
}

// bucket is a prefix that programs of either build use.
type bucket struct {
	t      *testing.T
	s3     *s3test.Server
	prefix string
}

func (b bucket) url() string { return "s3://" + s3test.Bucket + "/" + b.prefix }

// has reports whether the name of some object begins with start.
func (b bucket) has(start string) bool {
	return slices.ContainsFunc(b.s3.Names(b.prefix), func(name string) bool { return strings.HasPrefix(name, start) })
}

func (b bucket) launch(bin string, args ...string) *framework.Process {
	return framework.LaunchProgram(b.t, bin, s3test.KeyEnv(b.s3.URL), b.t.TempDir(), bin+" "+args[0], args...)
}

// serve starts a node that backs up to the prefix, and starts a cluster if the prefix has never had one.
func (b bucket) serve(bin string, nd *framework.Node, flags ...string) {
	nd.Process = b.launch(bin, slices.Concat(nd.Args, []string{"--backup-to", b.url(), "--init-once", "--stop-timeout=10s"}, flags)...)
	nd.AwaitLog("msg=serving")
}

// startRestore begins to restore the prefix's newest backup into an empty node.
func (b bucket) startRestore(bin string, nd *framework.Node) *framework.Process {
	return b.launch(bin, "cluster", "init", "--from", b.url(), "--addr", nd.Addr)
}

// wantRestored waits for a restore to succeed with the backup of that name.
func wantRestored(restore *framework.Process, name string) {
	restore.T.Helper()
	if code := restore.Wait(time.Minute); code != 0 || !strings.Contains(restore.Out.String(), name) {
		restore.T.Fatalf("%s ended with code %d, want a restore of %s", restore.Name, code, name)
	}
}

// awaitUpload returns the name of the backup in the node's first log line with that message.
func awaitUpload(nd *framework.Node, message string) string {
	nd.T.Helper()
	line := regexp.MustCompile(message + `.* url=\S+/(\S+\.snapshot)`)
	framework.Eventually(nd.T, time.Minute, nd.Name+" has "+message, func() bool { return line.MatchString(nd.Out.String()) })
	return line.FindStringSubmatch(nd.Out.String())[1]
}
