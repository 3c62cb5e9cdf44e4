//go:build e2e

package storage

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

func TestConfirmedBackupIsKnownToEveryNode(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 3, "")
	urls := c.EnableHTTP()
	first := c.Nodes[0]
	run := func(wantCode int, args ...string) string {
		t.Helper()
		stdout, stderr, code := framework.RunCLI(t, append(args, "--addr", first.Addr)...)
		if code != wantCode {
			t.Fatalf("%q: exit code %d: %s", args, code, stderr)
		}
		return strings.TrimSpace(stdout + stderr)
	}
	metric := regexp.MustCompile(`\nlimitd_backup_timestamp_seconds (.*)`)
	wantMetric := func(want float64) {
		t.Helper()
		run(0, "cluster", "wait")
		for nd, url := range urls {
			framework.Eventually(t, time.Minute, "the time of the backup on "+nd.ID, func() bool {
				_, body := framework.Fetch(url + "/metrics")
				m := metric.FindStringSubmatch(body)
				return m != nil && m[1] == strconv.FormatFloat(want, 'g', -1, 64)
			})
		}
	}
	takenAt := func(path string) float64 {
		text := regexp.MustCompile(`cluster_time:? +(\S+)`).FindStringSubmatch(run(0, "snapshot", "inspect", path))[1]
		at, _ := time.Parse(time.RFC3339Nano, text)
		return float64(at.UnixMilli()) / 1e3
	}

	c.Start(first)
	framework.Eventually(t, time.Minute, "a waiting node reports that it is not ready, and no cluster", func() bool {
		_, body := framework.Fetch(urls[first] + "/metrics")
		return strings.Contains(body, "\nlimitd_ready 0") && !strings.Contains(body, "limitd_cluster_info") && !metric.MatchString(body)
	})
	c.Start(c.Nodes[1])
	c.Start(c.Nodes[2])
	run(0, "cluster", "wait")
	backUp := []string{"backup", "--dir", t.TempDir(), "--keep", "1000"}
	older := run(0, backUp...)
	wantMetric(0)
	var newer string
	framework.Eventually(t, time.Minute, "even an idle cluster's backup has a later time", func() bool {
		time.Sleep(500 * time.Millisecond)
		newer = run(0, append(backUp, "--confirm")...)
		return !strings.Contains(newer, "feature level") && takenAt(newer) > takenAt(older)+3
	})
	wantMetric(takenAt(newer))

	// None of the following changes it.
	run(0, "snapshot", "confirm", older)
	whole := framework.ReadText(t, newer)
	run(2, "snapshot", "confirm", framework.TempFile(t, "cut", whole[:len(whole)-1]))
	id := regexp.MustCompile(`cluster_id:? +(\S+)`).FindStringSubmatch(run(0, "snapshot", "inspect", newer))[1]
	for args, want := range map[[2]any]string{
		{strings.Repeat("0", 32), time.Now().UnixNano()}: "another cluster",
		{id, time.Now().Add(time.Hour).UnixNano()}:       "time_ns must be",
		{id, "soon"}: "time_ns must be",
	} {
		err := first.Client.Do(t.Context(), "RL.SNAPSHOT", "CONFIRM", args[0], args[1]).Err()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %s", args, err, want)
		}
	}
	for _, flush := range [][]any{{"FLUSHALL"}, {"SCRIPT", "FLUSH"}} {
		if err := first.Client.Do(t.Context(), flush...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	for _, nd := range c.Nodes {
		nd.Kill()
	}
	for _, nd := range c.Nodes {
		c.Start(nd)
	}
	wantMetric(takenAt(newer))
}

func TestConfirmingOnlyWarnsBelowItsLevel(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ports := framework.ReservePorts(t, 2)
	framework.Launch(t, dir, "node", "serve", "--feature-level", "6", "--data-dir", dir+"/data", "--listen", framework.Addr(ports[0]), "--peer-listen", framework.Addr(ports[1]))
	framework.Eventually(t, time.Minute, "a backup with a warning", func() bool {
		_, stderr, code := framework.RunCLI(t, "backup", "--dir", dir, "--keep", "1", "--confirm", "--addr", framework.Addr(ports[0]))
		return code == 0 && strings.Contains(stderr, "below feature level 7")
	})
}
