//go:build fleet

package fleet

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/e2e/internal/fixture"
	"limitd/internal/testutil/nettest"
	"limitd/internal/testutil/testcert"
)

const (
	users    = 5 // app0, app1 and so on, each of which may use only its own keys
	patience = 30 * time.Second
)

func password(user string) string { return "password-of-" + user }

// secureCluster is three nodes that require TLS and a login.
type secureCluster struct {
	*framework.Cluster
	ca *testcert.Cert
}

func startSecureCluster(t *testing.T, bin string) secureCluster {
	dir := t.TempDir()
	ca := testcert.NewCA(dir, "ca")
	cert := ca.Issue("node", time.Now().Add(24*time.Hour), "127.0.0.1")
	settings := fmt.Sprintf("[tls]\ncert = %q\nkey = %q\n", cert.CertFile, cert.KeyFile)
	addUser := func(name, rights string) {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(password(name)), 0o600); err != nil {
			t.Fatal(err)
		}
		settings += fmt.Sprintf("[[user]]\nname = %q\npasswords_file = %q\n%s\n", name, file, rights)
	}
	addUser("ops", "commands = ['limit', 'read', 'admin']")
	for i := range users {
		addUser(fmt.Sprint("app", i), fmt.Sprintf("commands = ['data', 'limit']\nkeys = ['app%d:*']", i))
	}
	c := secureCluster{framework.NewCluster(t, 3, settings), ca}
	for _, nd := range c.Nodes {
		ops := redis.NewClient(&redis.Options{Addr: nd.Addr, TLSConfig: ca.Trust(), Username: "ops", Password: password("ops"), Protocol: 2})
		t.Cleanup(func() { ops.Close() })
		nd.Client.Client = ops
		c.StartBuild(bin, nd)
	}
	c.AwaitAllReady()
	return c
}

// operate runs `limitd cluster ARGS` at the leader.
func (c secureCluster) operate(args ...string) {
	c.T.Helper()
	url := fmt.Sprintf("rediss://ops:%s@%s", password("ops"), c.Leader().Addr)
	args = append(args, "--addr", url, "--cacert", c.ca.CertFile)
	if _, stderr, code := framework.RunCLI(c.T, append([]string{"cluster"}, args...)...); code != 0 {
		c.T.Fatalf("limitd cluster %s: %s", args[0], stderr)
	}
}

// info returns a number from a node's INFO.
func info(nd *framework.Node, field string) int64 {
	return framework.InfoInt(nd.T, nd.Client.InfoFields(), field)
}

// startProxy starts a proxy for the nodes, and returns its address and the URL of its metrics.
func startProxy(t *testing.T, nodes []*framework.Node, flags ...string) (addr, metrics string) {
	return fixture.StartProxy(t, append(flags, "--addr", fixture.Addresses(nodes...))...)
}

// client counts on a key of its own. It never retries or reconnects by itself.
type client struct {
	id    int
	count int
	conn  net.Conn
	in    *bufio.Reader
	reply string // the last one

	outage *outage // nil: every error is a failure
}

func (c *client) user() string { return fmt.Sprint("app", c.id%users) }

// connect logs in on a new connection, which it first passes through wrap unless that is nil.
func (c *client) connect(addr string, wrap func(net.Conn) net.Conn) (err error) {
	if c.conn, err = net.DialTimeout("tcp", addr, patience); err != nil {
		return err
	}
	if wrap != nil {
		c.conn = wrap(c.conn)
	}
	c.in = bufio.NewReaderSize(c.conn, 64)
	return c.expect("+OK", "AUTH", c.user(), password(c.user()))
}

func (c *client) close() {
	if c.conn != nil {
		c.conn.Close()
	}
}

// call increments the client's key, and checks that each call so far has counted once.
func (c *client) call() error {
	if c.outage != nil {
		return c.outage.call(c)
	}
	c.count++
	return c.increment(c.count)
}

func (c *client) increment(want int) error {
	return c.expect(fmt.Sprint(":", want), "INCR", fmt.Sprint(c.user(), ":", c.id))
}

// expect sends a command whose reply must be the line want.
func (c *client) expect(want string, args ...string) error {
	c.reply = ""
	c.conn.SetDeadline(time.Now().Add(patience))
	if _, err := c.conn.Write(nettest.Command(args...)); err != nil {
		return fmt.Errorf("client %d: send %s: %w", c.id, args[0], err)
	}
	got, err := c.in.ReadString('\n')
	if err != nil {
		return fmt.Errorf("client %d: %s: %w", c.id, args[0], err)
	}
	c.reply = got
	if got != want+"\r\n" {
		return fmt.Errorf("client %d: %s: got %q, want %q", c.id, args[0], got, want)
	}
	return nil
}
