//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

// startLimited starts a node under a resource limit, given as arguments of ulimit.
func (c *cluster) startLimited(nd *node, limit string) {
	args := append([]string{"-c", "ulimit " + limit + ` && exec "$@"`, "sh", tools.limitd}, nd.args...)
	nd.process = launchBinary(c.t, "sh", nil, c.dir, nd.id, args...)
}

func TestResourceLimitsAreNotCorruption(t *testing.T) {
	t.Parallel()
	forEachStore(t, func(t *testing.T, settings string) {
		c := newCluster(t, 1, settings)
		nd := c.nodes[0]
		serve := func(want int64) {
			c.startLimited(nd, "-v 7812500") // KiB: 8,000,000,000 bytes
			c.awaitDecides(nd)
			if left := nd.r.mustThrottle("k", 9, 1, 3600, 1)[2]; left != want {
				t.Errorf("%d left, want %d", left, want)
			}
			if err := nd.r.Do(t.Context(), "RL.SNAPSHOT", "SAVE").Err(); err != nil {
				t.Error(err)
			}
			nd.kill()
		}
		serve(9)
		alarm := regexp.MustCompile(`corrupt|lost acknowledged|snapshot restore`)
		inLog := false
		for files, leads := 6, false; !leads && files < 64; files++ { // fail at each open in turn
			c.startLimited(nd, fmt.Sprint("-n ", files))
			eventually(t, 20*time.Second, "the node leads or exits", func() bool {
				leads = strings.Contains(nd.out.String(), "cluster_time")
				return leads || !nd.running()
			})
			nd.kill()
			inLog = inLog || strings.Contains(nd.out.String(), "open raft log")
			if alarm.MatchString(nd.out.String()) {
				t.Errorf("with %d file descriptors: %s", files, nd.out)
			}
		}
		if !inLog && strings.Contains(settings, "wal") {
			t.Error("no start ran out of file descriptors while opening the log")
		}
		serve(8)
	})
}

func TestRestartInAnotherTimeNamespaceRefillsNothing(t *testing.T) {
	t.Parallel()
	shift := []string{"-UrT", "--boottime", "108000", "--kill-child", tools.limitd}
	if out, err := exec.Command("unshare", append(shift, "version")...).CombinedOutput(); err != nil {
		testenv.Missing(t, "needs unshare with user and time namespaces: %v: %s", err, out)
	}
	c := startCluster(t, 1)
	nd := c.nodes[0]
	nd.r.mustThrottle("k", 9, 1, 3600, 7)
	nd.terminate()
	nd.process = launchBinary(t, "unshare", nil, c.dir, nd.id, append(shift, nd.args...)...)
	c.awaitDecides(nd)
	if left := nd.r.mustThrottle("k", 9, 1, 3600, 0)[2]; left != 3 {
		t.Errorf("%d left, want 3", left)
	}
}
