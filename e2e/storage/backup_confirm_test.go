//go:build e2e

package e2e

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestConfirmedBackupIsKnownToEveryNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "")
	urls := c.withHTTP()
	first := c.nodes[0]
	run := func(wantCode int, args ...string) string {
		t.Helper()
		stdout, stderr, code := limitd(t, append(args, "--addr", first.resp)...)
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
			eventually(t, time.Minute, "the time of the backup on "+nd.id, func() bool {
				_, body := fetch(url + "/metrics")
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

	c.start(first)
	eventually(t, time.Minute, "a waiting node reports that it is not ready, and no cluster", func() bool {
		_, body := fetch(urls[first] + "/metrics")
		return strings.Contains(body, "\nlimitd_ready 0") && !strings.Contains(body, "limitd_cluster_info") && !metric.MatchString(body)
	})
	c.start(c.nodes[1])
	c.start(c.nodes[2])
	run(0, "cluster", "wait")
	backUp := []string{"backup", "--dir", t.TempDir(), "--keep", "1000"}
	older := run(0, backUp...)
	wantMetric(0)
	var newer string
	eventually(t, time.Minute, "even an idle cluster's backup has a later time", func() bool {
		time.Sleep(500 * time.Millisecond)
		newer = run(0, append(backUp, "--confirm")...)
		return !strings.Contains(newer, "feature level") && takenAt(newer) > takenAt(older)+3
	})
	wantMetric(takenAt(newer))

	// None of the following changes it.
	run(0, "snapshot", "confirm", older)
	whole := readText(t, newer)
	run(2, "snapshot", "confirm", file(t, "cut", whole[:len(whole)-1]))
	id := regexp.MustCompile(`cluster_id:? +(\S+)`).FindStringSubmatch(run(0, "snapshot", "inspect", newer))[1]
	for args, want := range map[[2]any]string{
		{strings.Repeat("0", 32), time.Now().UnixNano()}: "another cluster",
		{id, time.Now().Add(time.Hour).UnixNano()}:       "time_ns must be",
		{id, "soon"}: "time_ns must be",
	} {
		err := first.r.Do(t.Context(), "RL.SNAPSHOT", "CONFIRM", args[0], args[1]).Err()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %s", args, err, want)
		}
	}
	for _, flush := range [][]any{{"FLUSHALL"}, {"SCRIPT", "FLUSH"}} {
		if err := first.r.Do(t.Context(), flush...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	for _, nd := range c.nodes {
		nd.kill()
	}
	for _, nd := range c.nodes {
		c.start(nd)
	}
	wantMetric(takenAt(newer))
}

func TestConfirmingOnlyWarnsBelowItsLevel(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ports := reservePorts(t, 2)
	launch(t, dir, "node", "serve", "--feature-level", "6", "--data-dir", dir+"/data", "--listen", addr(ports[0]), "--peer-listen", addr(ports[1]))
	eventually(t, time.Minute, "a backup with a warning", func() bool {
		_, stderr, code := limitd(t, "backup", "--dir", dir, "--keep", "1", "--confirm", "--addr", addr(ports[0]))
		return code == 0 && strings.Contains(stderr, "below feature level 7")
	})
}
