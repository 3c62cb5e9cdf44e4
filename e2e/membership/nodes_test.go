//go:build e2e

package membership

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

func TestClusterNodesAfterTwoOfThreeWereWiped(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 3, "")
	var peers []string
	for _, nd := range c.Nodes {
		peers = append(peers, nd.ID+"="+nd.PeerAddr)
	}
	for _, nd := range c.Nodes {
		nd.Args = []string{"serve", "--node", nd.ID, "--data-dir", nd.DataDir, "--listen", nd.Addr, "--peer-listen", nd.PeerAddr, "--peers", strings.Join(peers, ",")}
	}
	c.StartAll()
	survivor := c.Nodes[2]
	c.AwaitCaughtUp(survivor)
	awaitNodes(t, survivor, "ok ok ok", true, "")

	for _, nd := range c.Nodes { // the survivor too, so that it forgets the others' client addresses
		nd.Kill()
	}
	c.Start(survivor)
	awaitNodes(t, survivor, "unreachable unreachable not-ready", false, "Start n1, n2")
	for _, nd := range c.Others(survivor) {
		if err := os.RemoveAll(nd.DataDir); err != nil {
			t.Fatal(err)
		}
		c.Start(nd)
	}
	const advice = "Keep the data of n3: start any of them that is stopped, and then run `limitd cluster recover`"
	for _, nd := range c.Nodes {
		awaitNodes(t, nd, "empty empty not-ready", false, advice)
	}
	stdout, stderr, code := framework.RunCLI(t, "cluster", "nodes", "--addr", c.Nodes[0].Addr)
	if code != 0 || strings.Count(stdout, "\n") != 4 || !strings.Contains(stderr, "Quorum: no.") || !strings.Contains(stderr, advice) {
		t.Errorf("code %d\n%s%s", code, stdout, stderr)
	}
}

func TestClusterNodesShowsALowDisk(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 1, fmt.Sprintf("[limits]\nmin_free_disk = \"%dGiB\"\n", 1<<20))
	c.Start(c.Nodes[0])
	awaitNodes(t, c.Nodes[0], "low-disk", true, "Free disk space on n1")
}
