package framework

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

// Node is a member of a test cluster. Its Process is nil before the first start, and is replaced by
// each start.
type Node struct {
	*Process
	ID       string
	Addr     string // address for clients
	PeerAddr string // address for other nodes
	DataDir  string
	Args     []string // the arguments of the next start
	Client   Client   // reconnects after a restart
}

// Cluster is a set of nodes that share a configuration file.
type Cluster struct {
	T          testing.TB
	Dir        string // the nodes' working directory
	ConfigFile string
	Nodes      []*Node
}

// NewCluster writes the configuration of n nodes, without starting them. The TOML in settings
// overrides the defaults.
func NewCluster(t testing.TB, n int, settings string) *Cluster {
	t.Helper()
	return NewClusterIn(t, t.TempDir(), n, settings)
}

// NewClusterIn is like [NewCluster], but keeps the nodes' data in dir.
func NewClusterIn(t testing.TB, dir string, n int, settings string) *Cluster {
	t.Helper()
	c := &Cluster{T: t, Dir: t.TempDir()}
	c.ConfigFile = filepath.Join(c.Dir, "cluster.toml")
	for i := range n {
		nd := c.newNode(fmt.Sprintf("n%d", i+1), dir)
		nd.Args = []string{"serve", "--config", c.ConfigFile, "--node", nd.ID}
		settings += fmt.Sprintf("\n[[node]]\nid = %q\nresp = %q\npeer = %q\ndata = %q", nd.ID, nd.Addr, nd.PeerAddr, nd.DataDir)
	}
	testenv.Must(t, os.WriteFile(c.ConfigFile, []byte(settings+"\n"), 0o600))
	return c
}

func (c *Cluster) newNode(id, dir string) *Node {
	addr := ReserveAddr(c.T, 1)
	nd := &Node{ID: id, Addr: addr, PeerAddr: ReserveAddr(c.T, 1), Client: Dial(c.T, addr), DataDir: filepath.Join(dir, id)}
	c.Nodes = append(c.Nodes, nd)
	return nd
}

// StartCluster starts n nodes with the default settings, and waits until they are ready.
func StartCluster(t testing.TB, n int) *Cluster {
	t.Helper()
	c := NewCluster(t, n, "")
	c.StartAll()
	return c
}

// StartPatientCluster is like [StartCluster], with the timeouts of [PatientLimits].
func StartPatientCluster(t testing.TB, n int) *Cluster {
	t.Helper()
	c := NewCluster(t, n, PatientLimits)
	c.StartAll()
	return c
}

// Start starts a node and does not wait for it.
func (c *Cluster) Start(nd *Node) {
	c.T.Helper()
	nd.Process = Launch(c.T, c.Dir, nd.ID, nd.Args...)
}

// StartAll starts the nodes that are not running, and waits until all are ready.
func (c *Cluster) StartAll() {
	c.T.Helper()
	for _, nd := range c.Nodes {
		if nd.Process == nil || !nd.Running() {
			c.Start(nd)
		}
	}
	c.AwaitAllReady()
}

// AwaitAllReady calls [Cluster.AwaitReady] for each node.
func (c *Cluster) AwaitAllReady() {
	c.T.Helper()
	for _, nd := range c.Nodes {
		c.AwaitReady(nd)
	}
}

// AwaitReady waits until the node answers a call that needs a leader.
func (c *Cluster) AwaitReady(nd *Node) {
	c.T.Helper()
	var err error
	Eventually(c.T, 20*time.Second, nd.ID+" decides", func() bool {
		if !nd.Running() {
			c.T.Fatalf("%s has ended: %s", nd.ID, Tail(nd.Out.String(), 20))
		}
		_, err = nd.Client.Throttle("limitd:ready", 0, 1, 1, 0)
		return err == nil
	})
}

// AwaitCaughtUp waits until the node has applied what is committed now. A node that answers
// calls may have applied nothing, since it can forward them.
func (c *Cluster) AwaitCaughtUp(nd *Node) {
	c.T.Helper()
	committed := InfoInt(c.T, c.Leader().Client.InfoFields(), "raft_commit_index")
	Eventually(c.T, 20*time.Second, nd.ID+" catches up", func() bool {
		applied, err := strconv.ParseInt(nd.Client.InfoFields()["raft_applied_index"], 10, 64)
		return err == nil && applied >= committed
	})
}

// Leader waits until a running node is the leader and is ready, and returns it.
func (c *Cluster) Leader() *Node {
	c.T.Helper()
	var found *Node
	Eventually(c.T, 20*time.Second, "a leader", func() bool {
		for _, nd := range c.Nodes {
			if !nd.Running() {
				continue
			}
			if info := nd.Client.InfoFields(); info["raft_role"] == "leader" && info["ready"] == "1" {
				found = nd
				return true
			}
		}
		return false
	})
	return found
}

// Others returns all nodes except nd.
func (c *Cluster) Others(nd *Node) []*Node {
	var out []*Node
	for _, o := range c.Nodes {
		if o != nd {
			out = append(out, o)
		}
	}
	return out
}

// AwaitSameHash waits until the nodes report the same RL.HASH at the first node's current index, or at
// a later one. It fails the test if their hashes differ at any index.
func (c *Cluster) AwaitSameHash(nodes ...*Node) {
	c.T.Helper()
	var since int64
	Eventually(c.T, 20*time.Second, "the same RL.HASH on all nodes at a common newest index", func() bool {
		first, newest := nodes[0].Client.hashes()
		since = cmp.Or(since, newest)
		common := slices.DeleteFunc(slices.Collect(maps.Keys(first)), func(index int64) bool { return index < since })
		for _, nd := range nodes[1:] {
			got, _ := nd.Client.hashes()
			for index, hash := range first {
				if other, ok := got[index]; ok && other != hash {
					c.T.Fatalf("%s and %s differ at index %d: %s, %s", nodes[0].ID, nd.ID, index, hash, other)
				}
			}
			common = slices.DeleteFunc(common, func(index int64) bool { return got[index] == "" })
		}
		return newest > 0 && len(common) > 0
	})
}

// PatientLimits sets longer timeouts, so that a slow disk does not fail calls that are not retried.
const PatientLimits = "[limits]\nrequest_timeout = '4s'\nleader_wait = '3s'\n"

// ForEachStore runs a parallel subtest for each log store, and passes it the settings that select the
// store.
func ForEachStore(t *testing.T, test func(t *testing.T, settings string)) {
	for _, store := range []string{"wal", "bolt"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			test(t, fmt.Sprintf("[raft]\nlog_store = %q", store))
		})
	}
}

// SamplePolicies is a policy document with a shadow rule, a budget, and the fallbacks "open" and
// "local".
const SamplePolicies = `
policy.api.rule = [
	{name = "user", by = "user", limits = "log:2/1d"},
	{name = "trial", by = "user", limits = "log:1/1d", mode = "shadow"},
]
policy.sms.rule = [{name = "spend", budget = "sms", limits = "log:10/1d", charge = "commit"}]
policy.open = {on_error = "open", rule = [{name = "all", limits = "log:1/1d"}]}
policy.local = {on_error = "local", rule = [{name = "all", limits = "log:6/1d"}]}
`

// StopAll sends SIGTERM to all nodes at once, and waits for them to exit.
func (c *Cluster) StopAll() {
	var stops sync.WaitGroup
	for _, nd := range c.Nodes {
		stops.Go(nd.Terminate)
	}
	stops.Wait()
}

// AwaitFollower waits until a running node is a follower.
func (c *Cluster) AwaitFollower(nd *Node) {
	c.T.Helper()
	Eventually(c.T, 20*time.Second, nd.ID+" follows", func() bool {
		if !nd.Running() {
			c.T.Fatalf("%s has ended: %s", nd.ID, Tail(nd.Out.String(), 3))
		}
		return nd.Client.InfoFields()["raft_role"] == "follower"
	})
}
