//go:build e2e && slow

package storage

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/s3test"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/timing"
)

const uploaded = "uploaded a backup"

func TestBucketThatFailsCostsNoCallAndNoBackup(t *testing.T) {
	t.Parallel()
	c := newBucketCluster(t, s3test.Start(t))
	c.replace("--backup-every=10s", "--backup-keep=10s", "--stop-timeout=10s")
	client, load := c.dial(0), &framework.Counters{T: t}
	defer load.Stop()
	load.Start("INCR", func(n int64) error {
		time.Sleep(10 * time.Millisecond)
		got, err := client.Incr(t.Context(), "calls").Result()
		return framework.CompareCount(got, n, err)
	})
	c.awaitLog(uploaded, 1)
	good := c.s3.Names(c.prefix)

	truncate := func(_ http.ResponseWriter, r *http.Request, _ http.Handler) {
		half, _ := io.ReadAll(io.LimitReader(r.Body, r.ContentLength/2))
		c.s3.Write(c.prefix+"/"+filepath.Base(r.URL.Path), string(half))
	}
	for text, fault := range map[string]s3test.Fault{"no progress for": s3test.Hang, "AccessDenied": s3test.Refuse, "differs from what was uploaded": truncate} {
		c.s3.Fail(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if r.Method == http.MethodPut {
				fault(w, r, next)
			} else {
				next.ServeHTTP(w, r)
			}
		})
		c.awaitLog(text, 1)
		load.AwaitProgress()
		if got := c.s3.Names(c.prefix); !slices.Equal(got, good) || c.logged("snapshot confirm") != 1 {
			t.Fatalf("after %q, the bucket has %q, want %q and one confirmation", text, got, good)
		}
		c.cli(0, good[1], "snapshot", "inspect", c.url())
	}
	c.s3.Fail(nil)
	framework.Eventually(t, time.Minute, "the expired backup goes", func() bool { return !slices.Contains(c.s3.Names(c.prefix), good[1]) })
	c.cli(0, "records", "snapshot", "inspect", c.url())
	load.Stop()

	c.s3.Fail(s3test.Hang)
	for _, p := range c.nodes {
		p.Cmd.Process.Signal(syscall.SIGTERM)
	}
	c.awaitLog("the final backup did not succeed", 2)
}

// The figures of docs/backup.md come from this test's log.
func TestBucketTakesAMillionKeys(t *testing.T) {
	c := newBucketCluster(t, s3test.Start(t))
	c.replace("--backup-every=15s", "--stop-timeout=45s")
	client := c.dial(0)
	for i := range 1000 {
		pipe := client.Pipeline()
		for j := range 1000 {
			pipe.Do(t.Context(), "CL.THROTTLE", fmt.Sprint("user:", i*1000+j), 9, 1, 86400)
		}
		_, err := pipe.Exec(t.Context())
		testenv.Must(t, err)
	}
	c.awaitLog(uploaded, c.logged(uploaded)+2) // the first has to save all keys

	// A backup begins with a listing, and another follows its confirmation.
	var listings atomic.Int32
	time.Sleep(time.Second)
	c.s3.Fail(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.URL.Query().Has("list-type") {
			listings.Add(1)
		}
		next.ServeHTTP(w, r)
	})
	const backups, gap = 3, 5 * time.Millisecond
	var calls [2][]timing.Span
	for began, n := time.Now(), 0; listings.Load() < 2*backups; n++ {
		due := began.Add(time.Duration(n) * gap)
		time.Sleep(time.Until(due))
		during := listings.Load() % 2
		client.MustThrottle(fmt.Sprint("user:", n*97%1_000_000), 9, 1, 86400, 1)
		calls[during] = append(calls[during], timing.Since(due))
		if time.Since(began) > 3*time.Minute {
			t.Fatal("the backups have stopped")
		}
	}
	for i, when := range []string{"between backups", "during a backup"} {
		t.Logf("%s (%v each): p99 %v, longest %v", when, time.Duration(len(calls[i]))*gap/backups, timing.Percentile(calls[i], 99), timing.Percentile(calls[i], 100))
	}
	for _, p := range c.nodes {
		p.Cmd.Process.Signal(syscall.SIGTERM)
	}
	c.awaitLog("stopping for a final backup", 1)
	began := time.Now()
	c.awaitLog("uploaded a final backup", 3)
	t.Logf("the final backups took %v", time.Since(began))
	c.replace()
	c.cli(0, "has started", "cluster", "init", "--from", c.url())
	if keys := c.dial(0).DBSize(t.Context()).Val(); keys < 1_000_000 {
		t.Errorf("%d keys were restored", keys)
	}
}
