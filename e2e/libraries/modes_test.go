//go:build libraries

package libraries

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
	"limitd/internal/testutil/testcert"
	"limitd/internal/testutil/testenv"
)

// Cluster clients that are given one follower's address, and Sentinel clients, count exactly over TLS
// through a kill of the leader and transfers of leadership, and recover from a leader that falls silent.
func TestLibrariesInClusterAndSentinelMode(t *testing.T) {
	const password = "modes"
	ctx, ca := t.Context(), testcert.NewCA(t.TempDir(), "ca")
	cert := ca.Issue("node", time.Now().Add(time.Hour), "127.0.0.1")
	c := framework.NewCluster(t, 3, fmt.Sprintf("requirepass=%q\n[tls]\ncert=%q\nkey=%q\n%s", password, cert.CertFile, cert.KeyFile, framework.PatientLimits))
	connect := func(address, password string) *redis.Client {
		r := redis.NewClient(&redis.Options{Addr: address, Password: password, TLSConfig: ca.Trust(), Protocol: 2, MaxRetries: -1, ReadTimeout: 20 * time.Second})
		t.Cleanup(func() { r.Close() })
		return r
	}
	shard, sentinel := map[*framework.Node]string{}, map[*framework.Node]string{}
	for _, nd := range c.Nodes {
		ports := framework.ReservePorts(t, 2)
		shard[nd], sentinel[nd], nd.Client = framework.Addr(ports[0]), framework.Addr(ports[1]), framework.Client{T: t, Client: connect(nd.Addr, password)}
		nd.Args = append(nd.Args, "--redis-cluster-listen", shard[nd], "--sentinel-listen", sentinel[nd])
	}
	c.StartAll()
	first := c.Leader()
	seed := c.Others(first)[0]
	topology, watcher := connect(shard[seed], password), connect(sentinel[seed], password)
	framework.Eventually(t, time.Minute, "the slots are the leader's", func() bool {
		//lint:ignore SA1019 cluster clients still send this command
		slots := topology.ClusterSlots(ctx).Val()
		return len(slots) == 1 && len(slots[0].Nodes) == 3 && slots[0].Nodes[0].Addr == shard[first] && topology.Incr(ctx, "ready").Err() == nil
	})
	for _, check := range []struct {
		r             *redis.Client
		command, want string
	}{
		{topology, "CLUSTER KEYSLOT x{123456789}", "12739"}, {topology, "CLUSTER NODES", shard[seed] + "@" + framework.PortOf(shard[seed]) + " myself,slave"},
		{topology, "CLUSTER SHARDS", "tls-port " + framework.PortOf(shard[first])}, {topology, "SENTINEL MASTERS", "unknown command"},
		{watcher, "SENTINEL MASTER other", "No such master"}, {watcher, "GET k", "unknown command"}, {watcher, "INFO", "address=" + first.Addr + ",slaves=2,sentinels=3"},
		{connect(shard[seed], ""), "CLUSTER SLOTS", "NOAUTH"}, {connect(sentinel[seed], ""), "SENTINEL MASTERS", "NOAUTH"},
		{seed.Client.Client, "CLUSTER SLOTS", "cluster support disabled"},
	} {
		var args []any
		for word := range strings.FieldsSeq(check.command) {
			args = append(args, word)
		}
		if got := fmt.Sprint(check.r.Do(ctx, args...).Result()); !strings.Contains(got, check.want) {
			t.Errorf("%s: %s; want %q", check.command, got, check.want)
		}
	}

	var sentinels, sentinelPorts []string
	for _, nd := range c.Nodes {
		sentinels, sentinelPorts = append(sentinels, sentinel[nd]), append(sentinelPorts, framework.PortOf(sentinel[nd]))
	}
	hit := map[string]func() string{}
	for name, r := range map[string]redis.UniversalClient{
		"go-redis/cluster": redis.NewClusterClient(&redis.ClusterOptions{
			Addrs: []string{shard[seed]}, Password: password, TLSConfig: ca.Trust(), ClusterStateReloadInterval: time.Second}),
		"go-redis/sentinel": redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: "mymaster", SentinelAddrs: sentinels, Password: password, SentinelPassword: password, TLSConfig: ca.Trust()}),
	} {
		defer r.Close()
		hit[name] = func() string {
			n, err := redis.NewScript("return redis.call('incr', KEYS[1])").Run(ctx, r, []string{name}).Int()
			if err != nil {
				return "error " + err.Error()
			}
			return strconv.Itoa(n)
		}
	}
	for _, argv := range [][]string{{nodeWithLibraries(t), "node/modes.mjs"}, {testenv.Program(t, "python3-redis7"), "python_modes.py"}, framework.JavaProgram(t, "../jvm/drivers", "Modes")} {
		d := framework.StartDriver(t, append(argv, ca.CertFile, password, framework.PortOf(shard[seed]), strings.Join(sentinelPorts, ","))...)
		if slices.Contains(d.Names(), "redis-py/cluster") {
			routesKeylessCommands(t, d)
		}
		for _, name := range d.Names() {
			hit[name] = func() string { return d.Ask(name, "hit", name) }
		}
	}
	count := func(want string, patience time.Duration) {
		t.Helper()
		for name, next := range hit {
			got := next()
			for end := time.Now().Add(patience); strings.HasPrefix(got, "error") && time.Now().Before(end); got = next() {
				time.Sleep(100 * time.Millisecond)
			}
			if got != want {
				t.Fatalf("%s: %s, want %s", name, got, want)
			}
		}
	}
	news := watcher.Subscribe(ctx, "+switch-master")
	defer news.Close()
	if _, err := news.Receive(ctx); err != nil {
		t.Fatal(err)
	}
	survivors := c.Others(first)
	switched := func(from *framework.Node) *framework.Node {
		t.Helper()
		message, err := news.ReceiveTimeout(ctx, time.Minute)
		i := slices.IndexFunc(survivors, func(to *framework.Node) bool {
			return strings.Contains(fmt.Sprint(message), strings.ReplaceAll("mymaster "+from.Addr+" "+to.Addr, ":", " "))
		})
		if i < 0 {
			t.Fatalf("published %v, %v", message, err)
		}
		for _, nd := range survivors {
			c.AwaitReady(nd)
		}
		return survivors[i]
	}
	count("1", 0)
	first.Kill()
	second := switched(first)
	count("2", 30*time.Second)
	transfer := func(from *framework.Node) *framework.Node {
		t.Helper()
		if err := seed.Client.Do(ctx, "RL.CLUSTER", "TRANSFER").Err(); err != nil {
			t.Fatal(err)
		}
		return switched(from)
	}
	third := transfer(second)
	count("3", 0)
	transfer(third) // back, so that every client is connected to the leader, whether it has followed or not
	count("4", 0)

	// A stopped process closes no connection, like a lost machine. A client may resend a call that has timed out.
	c.Start(first)
	c.AwaitCaughtUp(first)
	second.Cmd.Process.Signal(syscall.SIGSTOP)
	stopped := time.Now()
	// If the silent node is its sentinel, go-redis 9.23 runs out of time to dial before it gives that
	// sentinel up. The manual says so.
	delete(hit, "go-redis/sentinel")
	for _, name := range slices.Sorted(maps.Keys(hit)) {
		framework.Eventually(t, 2*time.Minute, name+" finds the new leader", func() bool {
			n, _ := strconv.Atoi(hit[name]())
			return n >= 5
		})
		t.Logf("%s works after %v", name, time.Since(stopped).Round(time.Second))
	}
}

func routesKeylessCommands(t *testing.T, d *framework.Driver) {
	for _, step := range [][2]string{
		{`RL.POLICY,SET,policy.p.rule=[]`, "1"},
		{"RL.CHECK,p,HOLD,a,1m", "[1, "},
		{"RL.RESERVE,b,1m,1,k,5/1h", "[1, "},
		{"RL.RENEW,a,1m", "1"},
		{"RL.COMMIT,a", "1"},
		{"RL.CANCEL,b", "1"},
		{"RL.USAGE,p", "["},
		{"RL.BAN,LIST", "["},
	} {
		if got := d.Ask("redis-py/cluster", "call", step[0]); !strings.HasPrefix(got, step[1]) {
			t.Errorf("%s: %s", step[0], got)
		}
	}
}

// Redisson, with its default settings for a single server, gets no error and is charged once for each call
// through limitd proxy, while one leader is killed and the next falls silent.
func TestLibrariesRedissonThroughTheProxy(t *testing.T) {
	program := framework.JavaProgram(t, "../jvm/drivers", "Libraries")
	c := framework.NewCluster(t, 3, "")
	c.StartAll()
	d := framework.StartDriver(t, append(program, framework.PortOf(pages.StartProxy(t, c)))...)
	keys := 0
	exhaust := func(n int) {
		for range n {
			keys++
			for _, want := range []string{"allow 2", "allow 1", "allow 0", "deny 0"} {
				if got := d.Ask("Redisson", "hit", fmt.Sprint("key", keys)); got != want {
					t.Fatalf("key %d: %s, want %s", keys, got, want)
				}
			}
		}
	}
	exhaust(10)
	for _, fault := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP} {
		leader := c.Leader()
		var signalled atomic.Bool
		time.AfterFunc(100*time.Millisecond, func() { // so that a call is under way
			leader.Cmd.Process.Signal(fault)
			signalled.Store(true)
		})
		for !signalled.Load() {
			exhaust(1)
		}
		exhaust(10)
		leader.Kill()
		c.Start(leader)
		c.AwaitCaughtUp(leader)
	}
}

// startManualsBalancer runs the HAProxy of docs/clients.md in front of three nodes, and returns its address.
func startManualsBalancer(t *testing.T, c *framework.Cluster, password string) string {
	front := framework.Addr(framework.ReservePorts(t, 1)[0])
	config := regexp.MustCompile("(?s)```haproxy\n(.*?)```").FindStringSubmatch(framework.ReadText(t, "../../examples/clients/README.md"))[1]
	config = strings.NewReplacer(framework.Addr(6380), front, framework.Addr(6381), c.Nodes[0].Addr, framework.Addr(6382), c.Nodes[1].Addr, framework.Addr(6383), c.Nodes[2].Addr).Replace(config)
	config = strings.NewReplacer("# tcp-check", "tcp-check", "PASSWORD", password).Replace(config)
	framework.LaunchProgram(t, testenv.Program(t, "haproxy"), nil, t.TempDir(), "haproxy", "-db", "-f", framework.TempFile(t, "haproxy.cfg", config))
	return front
}

// The manual's HAProxy moves a client with one address off a node that is killed, and off one that falls silent.
func TestLibrariesBehindTheManualsLoadBalancer(t *testing.T) {
	const password = "balanced"
	c := framework.NewCluster(t, 3, "requirepass = '"+password+"'\n"+framework.PatientLimits)
	for _, nd := range c.Nodes {
		nd.Client = framework.Client{T: t, Client: redis.NewClient(&redis.Options{Addr: nd.Addr, Password: password, MaxRetries: -1})}
		defer nd.Client.Close()
	}
	c.StartAll()
	front := startManualsBalancer(t, c, password)
	r := redis.NewClient(&redis.Options{Addr: front, Password: password, PoolSize: 1, MaxRetries: -1, ReadTimeout: 2 * time.Second})
	defer r.Close()
	take := func(id string, remaining int64) (through *framework.Node) {
		t.Helper()
		var reply []int64
		framework.Eventually(t, time.Minute, "the call is answered", func() bool {
			reply, _ = r.Do(t.Context(), "RL.TAKE", "k", "log:5/1h", "ID", id).Int64Slice()
			server := r.Info(t.Context(), "server").Val()
			i := slices.IndexFunc(c.Nodes, func(nd *framework.Node) bool {
				return strings.Contains(server, "tcp_port:"+framework.PortOf(nd.Addr)+"\r")
			})
			if i >= 0 {
				through = c.Nodes[i]
			}
			return reply != nil && i >= 0
		})
		if reply[2] != remaining {
			t.Fatalf("%s: %v, want %d left", id, reply, remaining)
		}
		return through
	}
	killed := take("a", 4)
	killed.Kill()
	// HAProxy has not yet marked the node down, and offers it every third connection. Without
	// "option redispatch 1", it holds such a connection for as long as the client waits here.
	for range 3 {
		fresh := redis.NewClient(&redis.Options{Addr: front, Password: password, MaxRetries: -1, ReadTimeout: 2 * time.Second})
		defer fresh.Close()
		if err := fresh.Ping(t.Context()).Err(); err != nil {
			t.Errorf("a new connection after the kill: %v", err)
		}
	}
	silent := take("b", 3)
	c.Start(killed)
	c.AwaitCaughtUp(killed)
	silent.Cmd.Process.Signal(syscall.SIGSTOP)
	take("c", 2)
}
