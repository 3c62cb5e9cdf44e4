//go:build linux && e2e

package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// listedCluster is nodes that --peers lists by IP address alone.
type listedCluster struct {
	*cluster
	charged   int64
	advertise bool // pass --advertise IP instead of --peer-listen, so that only the list has the port
}

func newListedCluster(t *testing.T, n int) *listedCluster {
	c := &listedCluster{cluster: &cluster{t: t, dir: t.TempDir()}}
	for i, port := range reservePorts(t, n) {
		nd := &node{resp: addr(port), r: dial(t, addr(port)), data: filepath.Join(c.dir, strconv.Itoa(i)), peer: peerOn(t, i+11)}
		nd.id = fmt.Sprint("127-0-0-", i+11)
		c.nodes = append(c.nodes, nd)
	}
	return c
}

func peerOn(t testing.TB, host int) string {
	ip := [4]byte{127, 0, 0, byte(host)}
	return net.JoinHostPort(net.IP(ip[:]).String(), strconv.Itoa(reserveOn(t, ip)))
}

// serve starts the nodes that do not run with the present list, and waits for all to be voters.
func (c *listedCluster) serve() {
	c.t.Helper()
	var peers, ids []string
	for _, nd := range c.nodes {
		peers, ids = append(peers, nd.peer), append(ids, nd.id)
	}
	for _, nd := range c.nodes {
		place := "--peer-listen=" + nd.peer
		if host, _, _ := net.SplitHostPort(nd.peer); c.advertise {
			place = "--advertise=" + host
			nd.resp = peerOn(c.t, int(net.ParseIP(host).To4()[3]))
			nd.r = dial(c.t, nd.resp)
		}
		nd.args = []string{"serve", "--listen", nd.resp, place, "--data-dir", nd.data, "--peers", strings.Join(peers, ",")}
	}
	c.startAll()
	c.cli(append([]string{"wait"}, ids...)...)
	for _, nd := range c.nodes {
		c.charged++
		eventually(c.t, 20*time.Second, "the exact count at "+nd.id, func() bool {
			got, err := nd.r.Do(c.t.Context(), "RL.TAKE", "k", "100/365d", "ID", c.charged).Slice()
			return err == nil && got[2] == 100-c.charged
		})
	}
}

func (c *listedCluster) cli(args ...string) string {
	c.t.Helper()
	stdout, stderr, code := limitd(c.t, append(append([]string{"cluster"}, args...), "--addr", c.nodes[0].resp)...)
	if code != 0 {
		c.t.Fatalf("limitd cluster %v: %s", args, stderr)
	}
	return stdout
}

func TestNodesNamedByIPReturnOnOtherAddresses(t *testing.T) {
	t.Parallel()
	t.Run("peer-listen", func(t *testing.T) { returnOnOtherAddresses(t, false) })
	t.Run("advertise", func(t *testing.T) { returnOnOtherAddresses(t, true) })
}

func returnOnOtherAddresses(t *testing.T, advertise bool) {
	c := newListedCluster(t, 3)
	c.advertise = advertise
	c.serve()
	c.stopAll()
	c.nodes[0].peer, c.nodes[1].peer, c.nodes[2].peer = c.nodes[1].peer, c.nodes[0].peer, peerOn(t, 20)
	c.serve()
	for _, nd := range c.nodes {
		eventually(t, 20*time.Second, "three rows, with "+nd.id+" at "+nd.peer, func() bool {
			rows := strings.Split(strings.TrimSpace(c.cli("nodes")), "\n")[1:]
			return len(rows) == 3 && slices.ContainsFunc(rows, func(r string) bool { return strings.HasPrefix(r, nd.id+" ") && strings.Contains(r, nd.peer) })
		})
	}
}

func TestRefusalOfAListedNodeSaysWhatMendsIt(t *testing.T) {
	t.Parallel()
	c := newListedCluster(t, 3)
	c.serve()
	victim := c.nodes[2]
	victim.kill()
	c.ruin(t, victim)
	if flags := c.mend(victim, "To replace this node: ", "If the cluster has lost"); len(flags) > 0 {
		t.Fatalf("it asks for the flags %q", flags)
	}
	c.serve()
}

// The procedure of docs/operate.md: remove the node while it runs.
func TestShrinkToOneNodeAndGrowBack(t *testing.T) {
	t.Parallel()
	c := newListedCluster(t, 2)
	c.serve()
	gone := c.leader()
	c.cli("remove", gone.id)
	if code := gone.wait(20 * time.Second); code != 3 {
		t.Errorf("the removed node exited with %d", code)
	}
	if err := os.RemoveAll(gone.data); err != nil {
		t.Fatal(err)
	}
	c.nodes = c.others(gone)
	c.serve()
	c.stopAll()
	c.serve()
	c.nodes = append(c.nodes, gone)
	c.serve()
}
