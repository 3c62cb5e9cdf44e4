//go:build failover

package failover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
)

// side is one side of the comparison.
type side struct {
	name      string
	kind      string // selects the client's settings in caller.ts
	start     func(*store)
	detection time.Duration // the silence after which Valkey suspects a server
}

var sides = []side{
	{"limitd", "limitd", (*store).startLimitd, 0},
	{"Valkey Cluster", "cluster", (*store).startCluster, 300 * time.Millisecond},
	{"Cluster + WAIT", "cluster-wait", (*store).startCluster, 300 * time.Millisecond},
	{"Sentinel", "sentinel", (*store).startSentinel, time.Second},
}

// server is a process on a host of its own.
type server struct {
	*framework.Process
	host   *netns.Host
	client framework.Client
	start  func() *framework.Process
}

// store is a deployment on a network of its own. The application runs on the hub.
type store struct {
	t         *testing.T
	lan       *netns.LAN
	detection time.Duration
	delay     time.Duration     // of each packet that a server sends
	binaries  map[string]string // of the nodes of limitd that have another than the rest, by ID
	copies    []*server         // the three that have the counts
	entries   []string          // the hosts that the client is given

	isPrimary func(*server) bool
	healthy   func() bool             // all copies are up to date, and a failover is possible
	handOver  func(successor *server) // what an operator does before stopping the primary
}

func (s *store) add(name, port, password string, start func(*netns.Host) *framework.Process) *server {
	var host *netns.Host
	if s.delay > 0 {
		host = s.lan.AddDistant(name+".test", s.delay)
	} else {
		host = s.lan.Add(name + ".test")
	}
	client := redis.NewClient(&redis.Options{Addr: host.Name + ":" + port, Password: password, Dialer: s.lan.Dial, DialerRetries: 1, Protocol: 2})
	s.t.Cleanup(func() { client.Close() })
	n := &server{start(host), host, framework.Client{T: s.t, Client: client}, func() *framework.Process { return start(host) }}
	if *logs {
		s.t.Cleanup(func() { s.t.Logf("%s printed:\n%s", name, n.Out) })
	}
	return n
}

// ask returns a command's reply or its error, as text.
func (n *server) ask(command ...any) string {
	return n.client.Do(n.T.Context(), command...).String()
}

func (s *store) await(what string, ok func() bool) {
	s.t.Helper()
	framework.Eventually(s.t, 40*time.Second, what, ok)
}

// roles waits until the store is healthy.
func (s *store) roles() (primary *server, replicas []*server) {
	s.await("a primary and two replicas", func() bool {
		replicas = nil
		for _, n := range s.copies {
			if s.isPrimary(n) {
				primary = n
			} else {
				replicas = append(replicas, n)
			}
		}
		return len(replicas) == 2 && s.healthy()
	})
	return primary, replicas
}

// countReplies counts the servers whose reply to a command has a text.
func countReplies(servers []*server, text string, command ...any) (count int) {
	for _, n := range servers {
		if strings.Contains(n.ask(command...), text) {
			count++
		}
	}
	return count
}

// startLimitd starts three nodes and a proxy, with their default timing and durability.
func (s *store) startLimitd() {
	s.startNodes(framework.Binary, "serve", "--peer-insecure")
	s.lan.Hub.Start(nil, framework.Binary, "proxy", "--addr", nodeAddrs, "--listen", "127.0.0.1:6380")
	s.entries = []string{"127.0.0.1"}
}

const nodeAddrs = "a.test:6380,b.test:6380,c.test:6380"

// startNodes starts three nodes of limitd with a command.
func (s *store) startNodes(serve ...string) {
	for _, id := range []string{"a", "b", "c"} {
		serve := append([]string{cmp.Or(s.binaries[id], serve[0])}, serve[1:]...)
		s.copies = append(s.copies, s.add(id, "6380", "pw", func(h *netns.Host) *framework.Process {
			return h.Start(netns.PasswordEnv, slices.Concat(serve, []string{"--node", id, "--advertise", h.Name, "--peers", "a=a.test,b=b.test,c=c.test"})...)
		}))
	}
	s.isPrimary = func(n *server) bool { return n.client.InfoFields()["raft_leader_id"]+".test" == n.host.Name }
	s.healthy = func() bool {
		_, err := s.lan.Hub.CLI("cluster wait --addr " + nodeAddrs)
		return err == nil
	}
	s.handOver = func(*server) {} // SIGTERM does that
	s.roles()
}

// durable are the settings of the servers that hold the counts.
const durable = `save ""
appendonly yes
appendfsync always
min-replicas-to-write 1
min-replicas-max-lag 1
repl-diskless-sync-delay 0
repl-ping-replica-period 1
`

func (s *store) addValkey(name, settings string, flags ...string) *server {
	var file string // Sentinel rewrites it, so a restart must keep it
	n := s.add(name, "6379", "", func(h *netns.Host) *framework.Process {
		if file == "" {
			file = h.WriteFile("valkey.conf", fmt.Sprintf("bind %s\nport 6379\nprotected-mode no\n%s", h.IP, settings))
		}
		return h.Start(nil, append([]string{"valkey-server", file}, flags...)...)
	})
	s.await(name+" answers", func() bool { return strings.Contains(n.ask("PING"), "PONG") })
	return n
}

func isValkeyPrimary(n *server) bool { return n.client.InfoFields()["role"] == "master" }

func (s *store) replicates() bool {
	return countReplies(s.copies, "master_link_status:up", "INFO", "replication") == 2 &&
		countReplies(s.copies, "min_slaves_good_slaves:2", "INFO", "replication") == 1
}

// startSentinel starts a primary, two replicas and three Sentinels. No fault stops a Sentinel.
func (s *store) startSentinel() {
	first := s.addValkey("a", durable)
	replica := durable + "replicaof " + first.host.IP + " 6379\n"
	s.copies = []*server{first, s.addValkey("b", replica), s.addValkey("c", replica)}
	s.await("replication", s.replicates)

	settings := fmt.Sprintf(`sentinel monitor limits %s 6379 2
sentinel down-after-milliseconds limits %d
sentinel failover-timeout limits 4000
sentinel parallel-syncs limits 2
`, first.host.IP, s.detection.Milliseconds())
	var sentinels []*server
	for _, name := range []string{"x", "y", "z"} {
		n := s.addValkey(name, settings, "--sentinel")
		sentinels = append(sentinels, n)
		s.entries = append(s.entries, n.host.IP)
	}
	s.isPrimary = isValkeyPrimary
	s.healthy = func() bool {
		current := func(n *server) bool {
			return isValkeyPrimary(n) && countReplies(sentinels, "status=ok,address="+n.host.IP+":6379,slaves=2,sentinels=3", "INFO") == 3
		}
		return s.replicates() && slices.ContainsFunc(s.copies, current) &&
			countReplies(sentinels, "disconnected", "SENTINEL", "REPLICAS", "limits") == 0 &&
			countReplies(sentinels, "s_down", "SENTINEL", "REPLICAS", "limits") == 0
	}
	s.handOver = func(*server) {
		old, _ := s.roles()
		sentinels[0].client.Expect("OK", "SENTINEL FAILOVER limits COORDINATED")
		s.await("the handover", func() bool { return !isValkeyPrimary(old) })
	}
}

// startCluster starts a shard with two replicas, which has all keys, and two more primaries, which vote.
func (s *store) startCluster() {
	settings := durable + fmt.Sprintf(`cluster-enabled yes
cluster-node-timeout %d
cluster-replica-validity-factor 0
cluster-require-full-coverage no
cluster-allow-replica-migration no
`, s.detection.Milliseconds())
	var all []*server
	for i, name := range []string{"a", "b", "c", "x", "y"} {
		n := s.addValkey(name, settings)
		n.client.Expect("OK", "CLUSTER SET-CONFIG-EPOCH", i+1)
		for _, other := range all {
			n.client.Expect("OK", "CLUSTER MEET", other.host.IP, 6379)
		}
		all = append(all, n)
		s.entries = append(s.entries, n.host.IP)
	}
	s.copies = all[:3]
	all[0].client.Expect("OK", "CLUSTER ADDSLOTSRANGE 2 16383")
	all[3].client.Expect("OK", "CLUSTER ADDSLOTS 0")
	all[4].client.Expect("OK", "CLUSTER ADDSLOTS 1")
	id := all[0].client.ClusterMyID(s.t.Context()).Val()
	for _, n := range s.copies[1:] {
		s.await("a replica", func() bool { return n.client.ClusterReplicate(s.t.Context(), id).Err() == nil })
	}
	s.isPrimary = isValkeyPrimary
	s.healthy = func() bool {
		return s.replicates() && countReplies(all, "cluster_state:ok", "CLUSTER", "INFO") == len(all) &&
			countReplies(all, "fail", "CLUSTER", "NODES") == 0
	}
	s.handOver = func(successor *server) {
		successor.client.Expect("OK", "CLUSTER FAILOVER")
		s.await("the handover", func() bool { return isValkeyPrimary(successor) })
	}
}
