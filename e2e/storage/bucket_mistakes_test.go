//go:build e2e && slow

package storage

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/s3test"
)

// A staging cluster is restored from production's backup, and keeps its --backup-to.
func TestBucketWithTwoWritersIsReported(t *testing.T) {
	t.Parallel()
	const report = "level=ERROR msg=\"another cluster writes"
	production := newBucketCluster(t, s3test.Start(t))
	production.replace("--backup-every=10s")
	production.awaitLog(uploaded, 2)
	if production.logged(report) > 0 {
		t.Fatal("a cluster has reported its own backups")
	}
	staging := newBucketCluster(t, production.s3)
	staging.replace("--backup-every=10s")
	staging.cli(0, "has started", "cluster", "init", "--from", staging.url())
	production.awaitLog(report, 1)
	staging.awaitLog(report, 1)
}

func TestBucketNamesTheBackupBeforeACorruptOne(t *testing.T) {
	t.Parallel()
	c := newBucketCluster(t, s3test.Start(t))
	c.replace("--backup-every=10s")
	c.dial(0).Expect("7", "INCRBY calls 7")
	c.awaitLog(uploaded, c.logged(uploaded)+2)
	c.replace()
	names := c.s3.Backups(c.prefix)
	newest, previous := c.prefix+"/"+names[len(names)-1], c.url()+"/"+names[len(names)-2]
	content := []byte(c.s3.Read(newest))
	content[len(content)/2] ^= 1
	c.s3.Write(newest, string(content))

	advice := "the backup before it: " + previous
	c.cli(2, advice, "snapshot", "inspect", c.url())
	c.cli(2, advice, "snapshot", "restore", c.url(), "--data-dir", "data", "--node", "n1")
	c.cli(2, advice, "cluster", "init", "--from", c.url())
	c.cli(0, "has started", "cluster", "init", "--from", previous)
	c.dial(0).Expect("7", "GET calls")
}

// As with a role that lacks kms:Decrypt.
func TestBucketThatDeniesReadsKeepsOneUnreadCopy(t *testing.T) {
	t.Parallel()
	c := newBucketCluster(t, s3test.Start(t))
	c.replace("--backup-every=10s")
	c.awaitLog(uploaded, 1)
	good := c.s3.Backups(c.prefix)[0]
	var denied atomic.Int32
	c.s3.Fail(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		isBackup := strings.HasSuffix(r.URL.Path, ".snapshot")
		if isBackup && r.Method == http.MethodPut && r.Header.Get("Content-MD5") == "" {
			t.Error("a bucket with Object Lock would refuse this upload") // the server checks the value
		}
		if isBackup && r.Method == http.MethodGet {
			denied.Add(1)
			s3test.Refuse(w, r, next)
			return
		}
		next.ServeHTTP(w, r)
	})
	framework.Eventually(t, 2*time.Minute, "three failed backups", func() bool { return c.logged("backup failed") >= 3 })
	if names := c.s3.Backups(c.prefix); len(names) != 2 || !slices.Contains(names, good) {
		t.Errorf("after %d denied reads, the bucket has %q, want %s and the last upload", denied.Load(), names, good)
	}
}
