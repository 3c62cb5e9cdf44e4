//go:build e2e

package storage

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

func TestResourceLimitsAreNotCorruption(t *testing.T) {
	t.Parallel()
	framework.ForEachStore(t, func(t *testing.T, settings string) {
		c := framework.NewCluster(t, 1, settings)
		nd := c.Nodes[0]
		serve := func(want int64) {
			startLimited(c, nd, "-v 7812500") // KiB: 8,000,000,000 bytes
			c.AwaitReady(nd)
			if left := nd.Client.MustThrottle("k", 9, 1, 3600, 1)[2]; left != want {
				t.Errorf("%d left, want %d", left, want)
			}
			if err := nd.Client.Do(t.Context(), "RL.SNAPSHOT", "SAVE").Err(); err != nil {
				t.Error(err)
			}
			nd.Kill()
		}
		serve(9)
		alarm := regexp.MustCompile(`corrupt|lost acknowledged|snapshot restore`)
		inLog := false
		for files, leads := 6, false; !leads && files < 64; files++ { // fail at each open in turn
			startLimited(c, nd, fmt.Sprint("-n ", files))
			framework.Eventually(t, 20*time.Second, "the node leads or exits", func() bool {
				leads = strings.Contains(nd.Out.String(), "cluster_time")
				return leads || !nd.Running()
			})
			nd.Kill()
			inLog = inLog || strings.Contains(nd.Out.String(), "open raft log")
			if alarm.MatchString(nd.Out.String()) {
				t.Errorf("with %d file descriptors: %s", files, nd.Out)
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
	shift := []string{"-UrT", "--boottime", "108000", "--kill-child", framework.Binary}
	if out, err := exec.Command("unshare", append(shift, "version")...).CombinedOutput(); err != nil {
		testenv.Missing(t, "needs unshare with user and time namespaces: %v: %s", err, out)
	}
	c := framework.StartCluster(t, 1)
	nd := c.Nodes[0]
	nd.Client.MustThrottle("k", 9, 1, 3600, 7)
	nd.Terminate()
	nd.Process = framework.LaunchProgram(t, "unshare", nil, c.Dir, nd.ID, append(shift, nd.Args...)...)
	c.AwaitReady(nd)
	if left := nd.Client.MustThrottle("k", 9, 1, 3600, 0)[2]; left != 3 {
		t.Errorf("%d left, want 3", left)
	}
}
