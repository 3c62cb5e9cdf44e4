package framework

import (
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// ListedCluster is a cluster without a configuration file, whose nodes are listed by IP address in
// --peers.
type ListedCluster struct {
	*Cluster
	charged   int64
	Advertise bool // pass --advertise IP instead of --peer-listen, so that only the list has the port
}

// NewListedCluster prepares n nodes on separate loopback addresses, without starting them.
func NewListedCluster(t *testing.T, n int) *ListedCluster {
	c := &ListedCluster{Cluster: &Cluster{T: t, Dir: t.TempDir()}}
	for i, port := range ReservePorts(t, n) {
		nd := &Node{Addr: Addr(port), Client: Dial(t, Addr(port)), DataDir: filepath.Join(c.Dir, strconv.Itoa(i)), PeerAddr: ReserveAddr(t, i+11)}
		nd.ID = fmt.Sprint("127-0-0-", i+11)
		c.Nodes = append(c.Nodes, nd)
	}
	return c
}

// ReserveAddr reserves a port on 127.0.0.host until the test ends, and returns the address.
func ReserveAddr(t testing.TB, host int) string {
	ip := [4]byte{127, 0, 0, byte(host)}
	return net.JoinHostPort(net.IP(ip[:]).String(), strconv.Itoa(ReservePortOn(t, ip)))
}

// Serve starts the stopped nodes with the current list of peers, and waits until all are voters. It
// then charges one key through each node and checks the count.
func (c *ListedCluster) Serve() {
	c.T.Helper()
	var peers, ids []string
	for _, nd := range c.Nodes {
		peers, ids = append(peers, nd.PeerAddr), append(ids, nd.ID)
	}
	for _, nd := range c.Nodes {
		place := "--peer-listen=" + nd.PeerAddr
		if host, _, _ := net.SplitHostPort(nd.PeerAddr); c.Advertise {
			place = "--advertise=" + host
			nd.Addr = ReserveAddr(c.T, int(net.ParseIP(host).To4()[3]))
			nd.Client = Dial(c.T, nd.Addr)
		}
		nd.Args = []string{"serve", "--listen", nd.Addr, place, "--data-dir", nd.DataDir, "--peers", strings.Join(peers, ",")}
	}
	c.StartAll()
	c.CLI(append([]string{"wait"}, ids...)...)
	for _, nd := range c.Nodes {
		c.charged++
		Eventually(c.T, 20*time.Second, "the exact count at "+nd.ID, func() bool {
			got, err := nd.Client.Do(c.T.Context(), "RL.TAKE", "k", "100/365d", "ID", c.charged).Slice()
			return err == nil && got[2] == 100-c.charged
		})
	}
}

// CLI runs `limitd cluster ARGS` against the first node and returns the output. The command must
// succeed.
func (c *ListedCluster) CLI(args ...string) string {
	c.T.Helper()
	stdout, stderr, code := RunCLI(c.T, append(append([]string{"cluster"}, args...), "--addr", c.Nodes[0].Addr)...)
	if code != 0 {
		c.T.Fatalf("limitd cluster %v: %s", args, stderr)
	}
	return stdout
}
