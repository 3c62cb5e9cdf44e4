//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/e2e/internal/fixture"
)

// proxy is a limitd proxy of either build.
type proxy struct {
	*framework.Process
	port    int    // with --cluster, that of shard 0
	metrics string // their URL
	client  framework.Client
}

// startProxy starts a proxy, and waits until it has found the cluster.
func startProxy(t *testing.T, bin string, c *framework.Cluster, flags ...string) proxy {
	t.Helper()
	p := launchProxy(t, bin, c, flags...)
	framework.AwaitHTTP(t, p.metrics, 200, "limitd_proxy_can_resend 1")
	return p
}

// launchProxy starts a proxy, and does not wait for it.
func launchProxy(t *testing.T, bin string, c *framework.Cluster, flags ...string) proxy {
	t.Helper()
	const maxShards = 3
	port, http := framework.ReserveLocal(t, maxShards), framework.ReserveAddr(t, 1)
	args := []string{"proxy", "--addr", fixture.Addresses(c.Nodes...), "--listen", framework.Addr(port), "--http-listen", http, "--timeout", "30s"}
	return proxy{
		Process: framework.LaunchProgram(t, bin, nil, c.Dir, "proxy of "+filepath.Base(bin), append(args, flags...)...),
		port:    port,
		metrics: "http://" + http + "/metrics",
		client:  framework.Dial(t, framework.Addr(port)),
	}
}

// The proxy relays to nodes without slots, and numbers the batches of new connections once they are upgraded.
func TestReleaseBehindTheProxy(t *testing.T) {
	t.Parallel()
	lacksSlots := func(rel release) bool { return rel.entry < slotsEntry }
	runReleasesIf(t, lacksSlots, func(t *testing.T, rel release) {
		c := rel.start(t, 1, "")
		nd, ports := c.Nodes[0], framework.ReservePorts(t, 2)
		metrics := "http://" + framework.Addr(ports[1]) + "/metrics"
		proxy := framework.Launch(t, c.Dir, "proxy", "proxy", "--addr", nd.Addr, "--listen", framework.Addr(ports[0]), "--http-listen", framework.Addr(ports[1]), "--timeout", "30s")
		framework.Eventually(t, 20*time.Second, "the proxy's warning", func() bool { return strings.Contains(proxy.Out.String(), "cannot resend") })
		framework.Dial(t, framework.Addr(ports[0])).MustThrottle("k", 9, 1, 3600, 1)
		framework.AwaitHTTP(t, metrics, 200, "limitd_proxy_relayed_clients 1")

		nd.Terminate()
		c.Start(nd)
		framework.AwaitHTTP(t, metrics, 200, "limitd_proxy_can_resend 1")
		client := framework.Dial(t, framework.Addr(ports[0]))
		client.MustThrottle("k", 9, 1, 3600, 1)
		nd.Kill()
		c.Start(nd)
		if reply := client.MustThrottle("k", 9, 1, 3600, 1); reply[2] != 7 {
			t.Errorf("after three calls: %v", reply)
		}
		framework.AwaitHTTP(t, metrics, 200, "limitd_proxy_relayed_clients 0")
	})
}

// A proxy of each build serves a client while the leader is killed again and again. The nodes are first
// those of the release, then mixed, and then all of this build.
func TestReleaseProxiesSurviveRollingUpgrade(t *testing.T) {
	forEachReleaseSince(t, slotsEntry, func(t *testing.T, rel release) {
		c := rel.start(t, 3, "")
		counters := framework.Counters{T: t}
		defer counters.Stop()
		for name, bin := range map[string]string{"old-proxy": rel.bin, "new-proxy": framework.Binary} {
			p := startProxy(t, bin, c)
			// The count is in database 3, so it is right only if the session's state moves too.
			client := redis.NewClient(&redis.Options{Addr: framework.Addr(p.port), DB: 3, MaxRetries: -1, ReadTimeout: time.Minute})
			t.Cleanup(func() { client.Close() })
			counters.Start(name, func(n int64) error {
				got, err := client.Incr(t.Context(), name).Result()
				return framework.CompareCount(got, n, err)
			})
		}
		for _, nd := range append(c.Nodes[:3:3], c.Nodes[0]) {
			c.MakeLeader(nd)
			counters.AwaitProgress()
			nd.Kill()
			counters.AwaitProgress()
			c.StartAll()
		}
	})
}

// A proxy of one build shares its connections to a node of the other, in each mode of RL.RUN.
func TestReleaseProxiesShareConnections(t *testing.T) {
	forEachReleaseSince(t, functionsEntry, func(t *testing.T, rel release) {
		t.Run("old proxy", func(t *testing.T) { checkLinks(t, rel.bin, framework.StartPatientCluster(t, 1)) })
		t.Run("old node", func(t *testing.T) { checkLinks(t, framework.Binary, rel.start(t, 1, "")) })
	})
}

func checkLinks(t *testing.T, proxyBin string, c *framework.Cluster) {
	p := startProxy(t, proxyBin, c)

	// Each client has an open transaction. With version 1 of the protocol, it would have a connection too.
	clients := make([]framework.Client, 20)
	for i := range clients {
		clients[i] = framework.Dial(t, framework.Addr(p.port))
		runScript(clients[i], "MULTI -> OK\nINCR count -> QUEUED")
	}
	_, sample, _ := strings.Cut(httpBody(t, p.metrics), "\nlimitd_proxy_pool_connections ")
	var connections int
	if _, err := fmt.Sscan(sample, &connections); err != nil || connections >= len(clients) {
		t.Errorf("%d clients use %d connections to the node: %v", len(clients), connections, err)
	}
	for i, client := range clients {
		framework.WantReply(t, client, fmt.Sprintf("[%d]", i+1), "EXEC")
	}

	// Mode 1: a call that waits.
	for range 2 {
		p.client.Expect("[1 ", "RL.TAKE paced gcra:5/1s,burst=1 WAIT 10s")
	}

	// Mode 2: a command that is too large for a part.
	large := "return 7 --" + strings.Repeat("x", 20_000)
	framework.WantReply(t, p.client, "7", "EVAL", large, 0)

	// Mode 3: a subscription.
	subscription := clients[0].Subscribe(t.Context(), "news")
	defer subscription.Close()
	for _, want := range []string{"subscribe: news", "Message<news: hello>"} {
		if got, err := subscription.ReceiveTimeout(t.Context(), time.Minute); fmt.Sprint(got) != want {
			t.Fatalf("the subscriber got %v, %v; want %s", got, err, want)
		}
		framework.WantReply(t, p.client, "", "PUBLISH", "news", "hello")
	}
}

// A proxy of one build uses what version 3 of the protocol added, with two shards of the other.
func TestReleaseProxiesUseVersion3(t *testing.T) {
	forEachReleaseSinceVersion(t, bucketVersion, func(t *testing.T, rel release) {
		t.Run("old proxy", func(t *testing.T) { checkVersion3(t, rel.bin, framework.Binary, framework.StartPatientCluster(t, 3)) })
		t.Run("old nodes", func(t *testing.T) { checkVersion3(t, framework.Binary, rel.bin, rel.start(t, 3, "")) })
	})
}

func checkVersion3(t *testing.T, proxyBin, nodeBin string, first *framework.Cluster) {
	const timeout = 4 * time.Second
	flags := []string{"--sharded", "--timeout", timeout.String()}
	leader := first.Leader()
	framework.MustRun(t, ".", nodeBin, "shard", "enable", "--addr", fixture.Addresses(first.Nodes...))
	second := split(t, nodeBin, first)
	key := quarterTags[0] // of shard 0
	p := startProxy(t, proxyBin, first, flags...)

	// Traits: 1 is --sharded, 2 a decided batch, and 4 a client that has asked for the slots.
	id := awaitTraits(leader, 1)
	framework.WantReply(t, p.client, "1", "INCR", key)
	awaitTraits(leader, 1+2)
	framework.WantReply(t, p.client, "", "CLUSTER", "SLOTS")
	if other := awaitTraits(second.Nodes[0], 1+2+4); other != id {
		t.Errorf("the proxy has the ID %s at shard 0, and %s at shard 1", id, other)
	}

	// link.StandIn: shard 1 has no node, so only shard 0 can answer on its port. The key is in slot 3300.
	second.Nodes[0].Kill()
	p.AwaitLog("no node that is up knows a leader") // an earlier call could be in doubt, and would get no stand-in
	wantError(framework.Dial(t, framework.Addr(p.port+1)), "MOVED 3300 "+framework.Addr(p.port), "INCR", key)

	// link.SayBusy: no shard can stand in now, so the survivor answers. Without the flag, its error would
	// have another beginning.
	for _, nd := range first.Others(leader) {
		nd.Kill()
	}
	framework.Eventually(t, time.Minute, "the leader steps down", func() bool { return leader.Client.InfoFields()["raft_role"] != "leader" })
	wantError(p.client, "BUSY no leader is known", "INCR", key)

	// Outage: the survivor tells a new proxy that the timeout has passed already.
	late := launchProxy(t, proxyBin, first, flags...)
	late.AwaitLog("proxying")
	began := time.Now()
	wantError(late.client, "BUSY no leader is known", "INCR", key)
	framework.CheckLatency(t, "a new proxy's first call in an outage", timeout*2/3, time.Since(began), began)
}

// awaitTraits waits until a node lists one proxy with exactly those traits, and returns its ID.
func awaitTraits(nd *framework.Node, traits int) string {
	nd.T.Helper()
	var listed []struct {
		ID     string
		Traits int
	}
	found := framework.Poll(time.Minute, func() bool {
		err := json.Unmarshal([]byte(textReply(nd.Client, "RL.SHARD PROXIES")), &listed)
		return err == nil && len(listed) == 1 && listed[0].Traits == traits
	})
	if !found {
		nd.T.Fatalf("%s lists the proxies %+v, want one with the traits %d", nd.ID, listed, traits)
	}
	return listed[0].ID
}

// wantError sends a command once. Its error must start with want.
func wantError(c framework.Client, want string, args ...any) {
	c.T.Helper()
	if reply, err := c.Do(c.T.Context(), args...).Result(); err == nil || !strings.HasPrefix(err.Error(), want) {
		c.T.Fatalf("%v: got %v, %v; want the error %s", args, reply, err, want)
	}
}
