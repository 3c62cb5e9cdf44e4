//go:build e2e || shards

package shards

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/base/certs"
	"limitd/internal/testutil/testcert"
)

func TestMain(m *testing.M) { framework.Main(m) }

const (
	password  = "all-shards-accept-this"
	maxShards = 4 // the ports that are reserved for a proxy
)

// site is one deployment.
type site struct {
	t      *testing.T
	shards []*shard // in the order of their start
	flags  []string // of every node
	caFile string
	ca     *testcert.Cert
	cert   *testcert.Cert
	secure *tls.Config
}

// shard is three nodes. Their clients log in, but a sharded cluster refuses their charges.
type shard struct {
	*framework.Cluster
	addr string // for --addr and --to
}

// startSite starts one unsharded cluster. All nodes of the site get the flags.
func startSite(t *testing.T, flags ...string) *site {
	s := newSite(t, flags...)
	first := s.startNodes()
	s.run("cluster", "init", "--addr", first.addr)
	first.awaitHealthy()
	return s
}

// newSite returns a site without nodes.
func newSite(t *testing.T, flags ...string) *site {
	ca := testcert.NewCA(t.TempDir(), "ca")
	cert := ca.Issue("node", time.Now().Add(time.Hour), "127.0.0.1")
	pool, err := certs.LoadPool(ca.CertFile)
	if err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, ca: ca, caFile: ca.CertFile, cert: cert, secure: &tls.Config{RootCAs: pool, ServerName: "127.0.0.1"}}
	s.flags = append(flags, "--tls-cert", cert.CertFile, "--tls-key", cert.KeyFile, "--requirepass-file", framework.TempFile(t, "password", password))
	return s
}

// startNodes starts three empty nodes, which wait for a split.
func (s *site) startNodes() *shard {
	c := &framework.Cluster{T: s.t, Dir: s.t.TempDir()}
	var addrs, peers []string
	for i := range 3 {
		nd := &framework.Node{ID: fmt.Sprintf("%c%d", 'a'+len(s.shards), i+1), Addr: framework.ReserveAddr(s.t, 1), PeerAddr: framework.ReserveAddr(s.t, 1)}
		nd.DataDir = filepath.Join(c.Dir, nd.ID)
		nd.Client = dial(s.t, nd.Addr, s.secure)
		c.Nodes = append(c.Nodes, nd)
		addrs = append(addrs, nd.Addr)
		peers = append(peers, nd.PeerAddr)
	}
	for _, nd := range c.Nodes {
		nd.Args = append([]string{
			"serve", "--node", nd.ID, "--data-dir", nd.DataDir, "--listen", nd.Addr, "--peer-listen", nd.PeerAddr, "--discover", strings.Join(peers, ","),
		}, s.flags...)
		c.Start(nd)
	}
	for _, nd := range c.Nodes {
		nd.AwaitLog("limitd cluster init")
	}
	added := &shard{c, strings.Join(addrs, ",")}
	s.shards = append(s.shards, added)
	return added
}

// awaitHealthy waits until the shard has all features and can lose a node.
func (sh *shard) awaitHealthy() {
	sh.T.Helper()
	sh.AwaitVoters(time.Minute, sh.Nodes...)
	framework.Eventually(sh.T, time.Minute, "the feature level", func() bool { return sh.Leader().Client.WritesEntry() == framework.ThisEntry })
	for _, nd := range sh.Nodes {
		sh.AwaitCaughtUp(nd)
	}
}

// killLeader kills the leader, and starts it again once another node leads.
func (sh *shard) killLeader() {
	sh.T.Helper()
	old := sh.Leader()
	old.Kill()
	sh.Leader()
	sh.Start(old)
	sh.awaitHealthy()
}

// launch starts a command of limitd with the site's credentials.
func (s *site) launch(args ...string) *framework.Process {
	env := []string{"LIMITD_PASSWORD=" + password, "LIMITD_CACERT=" + s.caFile}
	return framework.LaunchProgram(s.t, framework.Binary, env, s.shards[0].Dir, strings.Join(args, " "), args...)
}

// try runs a command to its end.
func (s *site) try(args ...string) (output string, code int) {
	s.t.Helper()
	p := s.launch(args...)
	code = p.Wait(2 * time.Minute)
	return p.Out.String(), code
}

// run runs a command that must succeed.
func (s *site) run(args ...string) string {
	s.t.Helper()
	output, code := s.try(args...)
	if code != 0 {
		s.t.Fatalf("%v: exit code %d\n%s", args, code, output)
	}
	return output
}

func (s *site) enable() { s.run("shard", "enable", "--addr", s.shards[0].addr) }

// split gives half of a shard to new nodes.
func (s *site) split(source *shard) *shard {
	s.t.Helper()
	added := s.startNodes()
	s.t.Log(framework.Tail(s.run("shard", "split", "--addr", source.addr, "--to", added.addr), 1))
	return added
}

// proxy is a limitd proxy --cluster.
type proxy struct {
	*framework.Process
	port int // of shard 0
}

// startProxy starts a proxy whose --addr is shard 0, and waits until that shard answers through it.
func (s *site) startProxy(flags ...string) proxy {
	p := proxy{port: framework.ReserveLocal(s.t, maxShards)}
	p.Process = s.launch(append([]string{"proxy", "--cluster", "--addr", s.shards[0].addr, "--listen", p.addr(0)}, flags...)...)
	first := dial(s.t, p.addr(0), nil)
	framework.Eventually(s.t, time.Minute, "the proxy answers", func() bool { return first.ClusterShards(s.t.Context()).Err() == nil })
	return p
}

func (p proxy) addr(shard int) string { return framework.Addr(p.port + shard) }

// clusterClient returns go-redis's cluster client with its default settings.
func (p proxy) clusterClient() *redis.ClusterClient {
	r := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{p.addr(0)}, Password: password})
	p.T.Cleanup(func() { r.Close() })
	return r
}

// dial returns a client that logs in, and neither resends a command nor follows a redirect. secure is nil for a proxy.
func dial(t testing.TB, addr string, secure *tls.Config) framework.Client {
	r := redis.NewClient(&redis.Options{Addr: addr, Password: password, TLSConfig: secure, MaxRetries: -1, DialerRetries: 1, ReadTimeout: 30 * time.Second})
	t.Cleanup(func() { r.Close() })
	return framework.Client{T: t, Client: r}
}
