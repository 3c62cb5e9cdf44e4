//go:build fleet

package fleet

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// successor prepares a cluster of one node, which has the client address of a former node.
func successor(t *testing.T, former *framework.Node) (*framework.Cluster, *framework.Node) {
	c := &framework.Cluster{T: t, Dir: t.TempDir()}
	nd := &framework.Node{ID: former.ID, Addr: former.Addr, Client: framework.Dial(t, former.Addr), DataDir: filepath.Join(c.Dir, "data")}
	nd.PeerAddr = framework.ReserveAddr(t, 1)
	nd.Args = []string{"serve", "--node", nd.ID, "--listen", nd.Addr, "--peer-listen", nd.PeerAddr, "--data-dir", nd.DataDir}
	c.Nodes = append(c.Nodes, nd)
	return c, nd
}

// A dead node's address goes to another cluster with a higher term. The proxy ignores and reports it.
func TestAddressGoesToAnotherCluster(t *testing.T) {
	c := framework.StartCluster(t, 3)
	addr, metrics := startProxy(t, c.Nodes)
	app := framework.Dial(t, addr)
	framework.WantReply(t, app.Client, "1", "INCR", "k")
	dead := c.Leader()
	dead.Kill()

	staging, stranger := successor(t, dead)
	staging.StartAll()
	for info(stranger, "raft_term") <= info(c.Leader(), "raft_term") {
		stranger.Kill()
		staging.StartAll()
	}
	framework.AwaitHTTP(t, metrics, 200, "limitd_proxy_clusters 2\n")
	// An old connection and new ones, for longer than the 10 s after which a proxy can follow its addresses.
	for i := 1; i <= 60; i++ {
		framework.WantReply(t, app.Client, fmt.Sprint(2*i), "INCR", "k")
		framework.WantReply(t, framework.Dial(t, addr).Client, fmt.Sprint(2*i+1), "INCR", "k")
		time.Sleep(200 * time.Millisecond)
	}
	framework.WantReply(t, stranger.Client.Client, "0", "EXISTS", "k")
	framework.AwaitHTTP(t, metrics, 200, "limitd_proxy_clusters 2\n")
}

// All nodes stop, and a backup is restored at one of their addresses. The proxy follows after its --timeout.
func TestProxyFollowsRestore(t *testing.T) {
	const timeout = 2500 * time.Millisecond // the default
	c := framework.StartCluster(t, 3)
	// A proxy that starts before all nodes know the cluster's ID follows a restore without waiting.
	for _, nd := range c.Nodes {
		c.AwaitCaughtUp(nd)
	}
	addr, _ := startProxy(t, c.Nodes)
	app := framework.Dial(t, addr)
	framework.WantReply(t, app.Client, "1", "INCR", "k")
	backup := c.Leader().Client.Backup()
	framework.WantReply(t, app.Client, "2", "INCR", "k")
	restored, nd := successor(t, c.Nodes[0])
	if _, stderr, code := framework.RunCLI(t, "snapshot", "restore", backup, "--data-dir", nd.DataDir, "--node", nd.ID, "--peer-listen", nd.PeerAddr); code != 0 {
		t.Fatal(stderr)
	}

	began := time.Now()
	for _, nd := range c.Nodes {
		nd.Kill()
	}
	restored.StartAll()
	ready := time.Since(began)
	// After 30 s, the proxy would follow any cluster.
	framework.Eventually(t, 9*time.Second, "the backup's count", func() bool { return app.Get(t.Context(), "k").Val() == "1" })
	took := time.Since(began)
	t.Logf("the restored node served after %v, and the proxy after %v", ready, took)
	if took < timeout/2 {
		t.Errorf("the proxy did not wait about %v for its own cluster", timeout)
	}
	framework.CheckLatency(t, "following the restore", max(ready, timeout)+time.Second, took, began)
	framework.WantReply(t, app.Client, "2", "INCR", "k")
}
