//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// awaitNodes waits until `cluster nodes --json` at a node gives these statuses, and a next
// step with the advice in it.
func awaitNodes(t *testing.T, at *node, statuses string, quorum bool, advice string) {
	t.Helper()
	var stdout string
	defer func() {
		if t.Failed() {
			t.Log(stdout)
		}
	}()
	eventually(t, 20*time.Second, at.id+" to report "+statuses, func() bool {
		stdout, _, _ = limitd(t, "cluster", "nodes", "--json", "--addr", at.resp)
		var rows []struct {
			Status   string
			Quorum   bool
			NextStep string `json:"next_step"`
		}
		if json.Unmarshal([]byte(stdout), &rows) != nil {
			return false
		}
		var got []string
		for _, r := range rows {
			got = append(got, r.Status)
		}
		return strings.Join(got, " ") == statuses && rows[0].Quorum == quorum && strings.Contains(rows[0].NextStep, advice)
	})
}

func TestClusterNodesAfterTwoOfThreeWereWiped(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "")
	var peers []string
	for _, nd := range c.nodes {
		peers = append(peers, nd.id+"="+nd.peer)
	}
	for _, nd := range c.nodes {
		nd.args = []string{"serve", "--node", nd.id, "--data-dir", nd.data, "--listen", nd.resp, "--peer-listen", nd.peer, "--peers", strings.Join(peers, ",")}
	}
	c.startAll()
	survivor := c.nodes[2]
	c.awaitCaughtUp(survivor)
	awaitNodes(t, survivor, "ok ok ok", true, "")

	for _, nd := range c.nodes { // the survivor too, so that it forgets the others' client addresses
		nd.kill()
	}
	c.start(survivor)
	awaitNodes(t, survivor, "unreachable unreachable not-ready", false, "Start n1, n2")
	for _, nd := range c.others(survivor) {
		if err := os.RemoveAll(nd.data); err != nil {
			t.Fatal(err)
		}
		c.start(nd)
	}
	const advice = "Keep the data of n3: stop the node and run `limitd recover`"
	for _, nd := range c.nodes {
		awaitNodes(t, nd, "empty empty not-ready", false, advice)
	}
	stdout, stderr, code := limitd(t, "cluster", "nodes", "--addr", c.nodes[0].resp)
	if code != 0 || strings.Count(stdout, "\n") != 4 || !strings.Contains(stderr, "Quorum: no.") || !strings.Contains(stderr, advice) {
		t.Errorf("code %d\n%s%s", code, stdout, stderr)
	}
}

func TestClusterNodesShowsALowDisk(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, fmt.Sprintf("[limits]\nmin_free_disk = \"%dGiB\"\n", 1<<20))
	c.start(c.nodes[0])
	awaitNodes(t, c.nodes[0], "low-disk", true, "Free disk space on n1")
}
