//go:build sick

package sick

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/e2e/internal/fixture"
	"limitd/internal/testutil/testcert"
	"limitd/internal/testutil/testenv"
	"limitd/jepsen/lab"
)

const (
	password     = "password-of-the-applications"
	serverName   = "limitd.test"
	httpPort     = "8380"
	grpcPort     = "9380"
	proxyTimeout = 2500 * time.Millisecond // the default of --timeout

	policies = `
policy.open = {on_error = "open", rule = [{name = "user", by = "user", limits = "1000000/1d"}]}
policy.closed = {rule = [{name = "user", by = "user", limits = "1000000/1d"}]}
`
)

// cluster is three nodes and a proxy.
type cluster struct {
	t     *testing.T
	lab   lab.Lab
	tls   *tls.Config
	nodes []node
	proxy string   // its address
	undo  []func() // ends the faults that the lab does not know
}

// node is a node of the lab with a direct client.
type node struct {
	lab.Node
	client framework.Client
}

func (n node) addr(port string) string {
	host, _, _ := net.SplitHostPort(n.RESP())
	return net.JoinHostPort(host, port)
}

// startCluster starts a cluster in a lab that has the abilities which options ask for.
func startCluster(t *testing.T, options lab.Options) *cluster {
	must(t, lab.Enterable())
	ca := testcert.NewCA(t.TempDir(), "ca")
	cert := ca.Issue("node", time.Now().AddDate(1, 0, 0), serverName)
	options.Dir = t.TempDir()
	options.Nodes = 3
	options.TLS = true
	options.Binary = framework.Binary
	options.Env = map[string]string{"LIMITD_REQUIREPASS": password}
	options.Settings = fmt.Sprintf("[tls]\ncert = %q\nkey = %q\n", cert.CertFile, cert.KeyFile)
	l, err := lab.Open(options)
	must(t, err)
	c := &cluster{t: t, lab: l, tls: ca.Trust()}
	c.tls.ServerName = serverName
	t.Cleanup(c.close)
	for _, n := range l.Nodes() {
		c.nodes = append(c.nodes, node{n, c.dial(n.RESP(), c.tls)})
	}
	c.startNodes()
	c.nodes[c.leader()].client.Expect("", "RL.POLICY SET", policies)
	c.startProxy(ca.CertFile)
	return c
}

// startNodes starts the nodes that are not running, and waits until they listen.
func (c *cluster) startNodes() {
	stopped := slices.DeleteFunc(slices.Clone(c.nodes), node.Running)
	for _, n := range stopped {
		must(c.t, n.Start("--trace=", "--http-listen", n.addr(httpPort), "--grpc-listen", n.addr(grpcPort)))
	}
	for _, n := range stopped {
		framework.Eventually(c.t, 20*time.Second, n.ID()+" listens", func() bool { return len(n.client.InfoFields()) > 0 })
	}
}

func (c *cluster) startProxy(caFile string) {
	var addrs []string
	for _, n := range c.nodes {
		addrs = append(addrs, n.RESP())
	}
	c.proxy, _ = fixture.StartProxy(c.t, "--addr", strings.Join(addrs, ","), "--cacert", caFile, "--sni", serverName)
}

func (c *cluster) proxyURL() string { return "redis://:" + password + "@" + c.proxy }

// dial returns a client that never resends, and opens another connection rather than wait for one.
func (c *cluster) dial(addr string, config *tls.Config) framework.Client {
	client := redis.NewClient(&redis.Options{
		Addr: addr, TLSConfig: config, Password: password, Protocol: 2, DisableIdentity: true,
		MaxRetries: -1, DialerRetries: 1, ReadTimeout: userTimeout, ContextTimeoutEnabled: true, PoolSize: 1000,
	})
	c.t.Cleanup(func() { client.Close() })
	return framework.Client{T: c.t, Client: client}
}

// leader waits for a leader that is ready, and returns its index in c.nodes.
func (c *cluster) leader() (index int) {
	framework.Eventually(c.t, 20*time.Second, "a leader", func() bool {
		index = slices.IndexFunc(c.nodes, func(n node) bool {
			info := n.client.InfoFields()
			return info["raft_role"] == "leader" && info["ready"] == "1"
		})
		return index >= 0
	})
	return index
}

// leaderFirst returns the leader, and then its followers.
func (c *cluster) leaderFirst() []node {
	i := c.leader()
	return slices.Concat(c.nodes[i:], c.nodes[:i])
}

// term returns the leader's Raft term, which rises with every election and transfer.
func (c *cluster) term() int64 {
	return framework.InfoInt(c.t, c.nodes[c.leader()].client.InfoFields(), "raft_term")
}

// heal ends all faults and restarts the killed nodes.
func (c *cluster) heal() {
	for _, undo := range c.undo {
		undo()
	}
	c.undo = nil
	must(c.t, c.lab.Heal())
	c.startNodes()
}

func (c *cluster) close() {
	if testenv.Failed(c.t) {
		for _, n := range c.nodes {
			text, _ := io.ReadAll(n.Log())
			c.t.Logf("%s printed:\n%s", n.ID(), framework.Tail(string(text), 40))
		}
	}
	must(c.t, c.lab.Close())
}
