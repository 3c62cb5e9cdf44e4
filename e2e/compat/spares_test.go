//go:build compat

package compat

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// The release founds a cluster with --discover. A leader of each build then gives a vote to a spare of the other.
func TestReleaseSparesGetVotes(t *testing.T) {
	forEachReleaseSince(t, slotsEntry, func(t *testing.T, rel release) {
		c := framework.NewCluster(t, 4, "")
		var peers []string
		for _, nd := range c.Nodes[:3] {
			peers = append(peers, nd.PeerAddr)
		}
		for _, nd := range c.Nodes {
			nd.Args = []string{"serve", "--node", nd.ID, "--data-dir", nd.DataDir, "--listen", nd.Addr, "--peer-listen", nd.PeerAddr, "--discover", strings.Join(peers, ",")}
		}
		first, second, third, fourth := c.Nodes[0], c.Nodes[1], c.Nodes[2], c.Nodes[3]
		awaitRole := func(nd *framework.Node, role string) {
			t.Helper()
			framework.Eventually(t, time.Minute, nd.ID+" is a "+role, func() bool {
				return strings.Replace(third.Client.Members()[nd.ID].Role, "leader", "voter", 1) == role
			})
			c.AwaitReady(nd)
		}

		for _, nd := range c.Others(fourth) {
			c.StartBuild(rel.bin, nd)
		}
		first.AwaitLog("limitd cluster init")
		framework.MustRun(t, ".", rel.bin, "cluster", "init", "--addr", first.Addr)
		for _, nd := range c.Others(fourth) {
			awaitRole(nd, "voter")
		}
		first.Client.MustThrottle("k", 9, 1, 3600, 3)
		c.Start(fourth)
		awaitRole(fourth, "spare")

		second.Terminate()
		awaitRole(fourth, "voter")
		c.StartBuild(rel.bin, second)
		awaitRole(second, "spare")

		c.MakeLeader(fourth)
		first.Terminate()
		awaitRole(second, "voter")
		c.Start(first) // on the founder's directory
		awaitRole(first, "spare")

		if left := first.Client.MustThrottle("k", 9, 1, 3600, 1)[2]; left != 6 {
			t.Errorf("%d calls are left, want 6", left)
		}
		c.AwaitSameHash(c.Nodes...)
	})
}

func TestReleaseConfirmedBackupIsRemembered(t *testing.T) {
	forEachReleaseSince(t, slotsEntry, func(t *testing.T, rel release) {
		c := framework.NewCluster(t, 1, framework.PatientLimits)
		nd := c.Nodes[0]
		metrics := c.EnableHTTP()[nd] + "/metrics"
		c.StartBuild(rel.bin, nd)
		c.AwaitReady(nd)
		nd.Client.MustThrottle("k", 9, 1, 3600, 1)
		framework.MustRun(t, ".", rel.bin, "snapshot", "confirm", nd.Client.Backup(), "--addr", nd.Addr)
		confirmed := regexp.MustCompile(`\nlimitd_backup_timestamp_seconds [1-9].*\n`).FindString(httpBody(t, metrics))
		if confirmed == "" {
			t.Fatal("the release reports no backup")
		}
		nd.Kill()
		c.StartAll()
		framework.AwaitHTTP(t, metrics, 200, confirmed)
	})
}
