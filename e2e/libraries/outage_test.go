//go:build libraries

package libraries

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/internal/fixture"
	"limitd/internal/testutil/testenv"
)

// outage is a store that can fail.
type outage struct {
	addrs      []string // the proxy or Redis, and then a node that keeps running, if any
	begin, end func()
}

// inEachOutage runs a test on limitd, and on redis-server as the control.
func inEachOutage(t *testing.T, password string, test func(*testing.T, outage)) {
	t.Run("redis", func(t *testing.T) { test(t, redisOutage(t, password)) })
	for _, kind := range []string{"survivor", "restarted", "all-down"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			test(t, clusterOutage(t, password, kind))
		})
	}
}

func redisOutage(t *testing.T, password string) outage {
	addr := framework.ReserveAddr(t, 1)
	var server *framework.Process
	start := func() {
		server = framework.LaunchProgram(t, testenv.Program(t, "redis-server"), nil, t.TempDir(), "redis",
			"--bind", "127.0.0.1", "--port", framework.PortOf(addr), "--save", "", "--requirepass", password)
		server.AwaitLog("Ready to accept")
	}
	start()
	return outage{[]string{addr}, func() { server.Kill() }, start}
}

func clusterOutage(t *testing.T, password, kind string) outage {
	c := framework.NewCluster(t, 3, "requirepass = '"+password+"'")
	var nodes []string
	for _, nd := range c.Nodes {
		nd.Client.Options().Password = password
		nodes = append(nodes, nd.Addr)
	}
	c.StartAll()
	proxy, metrics := fixture.StartProxy(t, "--addr", strings.Join(nodes, ","))
	o, victims := outage{addrs: []string{proxy}, end: c.StartAll}, c.Nodes
	if kind == "survivor" {
		o.addrs = append(o.addrs, nodes[0])
		victims = victims[1:]
	}
	o.begin = func() {
		for _, nd := range victims {
			nd.Kill()
		}
		if kind == "restarted" {
			c.Start(c.Nodes[0])
		}
		framework.AwaitHTTP(t, metrics, 200, "limitd_proxy_can_resend 0")
		time.Sleep(4 * time.Second) // until calls no longer wait for a leader
	}
	return o
}

func TestPHPRedisTransactionFailsAtOnce(t *testing.T) {
	inEachOutage(t, "", func(t *testing.T, o outage) {
		d := framework.StartDriver(t, testenv.Program(t, "php"), "phpredis_outage.php")
		thrown := map[string]bool{} // in the present transaction
		askAll := func(operation string) {
			for i, addr := range o.addrs {
				for _, mode := range d.Names() {
					began := time.Now()
					answer := d.Ask(mode, operation, framework.PortOf(addr))
					took := time.Since(began)
					t.Logf("address %d, %s, %s: %.60s in %v", i, mode, operation, answer, took)
					thrown[addr+mode] = strings.HasPrefix(answer, "error") || (operation == "exec" && thrown[addr+mode])
					if operation == "exec" && !thrown[addr+mode] {
						t.Error("it has not thrown")
					}
					framework.CheckLatency(t, mode+" "+operation, time.Second, took, began)
				}
			}
		}
		askAll("queue")
		o.begin()
		askAll("exec")
		askAll("queue")
		askAll("exec")
		o.end()
		framework.Eventually(t, 10*time.Second, "a transaction runs, as the first", func() bool {
			port := framework.PortOf(o.addrs[0])
			return d.Ask("multi", "queue", port) == "queued" && d.Ask("multi", "exec", port) == "[1,true]"
		})
	})
}

// After a failed EXEC, phpredis 5 may give up on its connection for good. The manual says to call connect() again.
func TestPHPRedisConnectsAgain(t *testing.T) {
	inEachOutage(t, "", func(t *testing.T, o outage) {
		d := framework.StartDriver(t, testenv.Program(t, "php"), "phpredis_outage.php")
		ask := func(operation string) string { return d.Ask("multi", operation, framework.PortOf(o.addrs[0])) }
		ask("queue")
		o.begin()
		t.Log("exec:", ask("exec"))
		o.end()
		other := framework.Dial(t, o.addrs[0])
		framework.Eventually(t, 10*time.Second, "the store", func() bool { return other.Incr(t.Context(), "k").Err() == nil })
		t.Log("without connect():", ask("get"))
		if got := ask("reconnect"); got != "false" {
			t.Errorf("GET after connect(): %s", got)
		}
	})
}

func TestRateLimitRedisStartsInAnOutage(t *testing.T) {
	nodeWithLibraries(t)
	framework.NeedNodeJS(t, "e2e/clients/node")
	for _, password := range []string{"", "secret"} {
		t.Run("password="+password, func(t *testing.T) {
			inEachOutage(t, password, func(t *testing.T, o outage) {
				d := framework.StartDriver(t, testenv.Program(t, "node22"), "node/outage.ts")
				o.begin()
				for _, client := range d.Names() {
					d.Ask(client, "start", "redis://:"+password+"@"+o.addrs[0])
				}
				time.Sleep(time.Second)
				for _, client := range d.Names() {
					t.Logf("%s in the outage: %.90s", client, d.Ask(client, "hit", "early"))
				}
				o.end()
				for _, client := range d.Names() {
					var answer string
					counts := func() bool {
						answer = d.Ask(client, "hit", client)
						hits, _ := strconv.Atoi(answer)
						return hits > 1
					}
					if !framework.Poll(10*time.Second, counts) {
						t.Errorf("%s does not limit after the outage: %s", client, answer)
					}
				}
			})
		})
	}
}

// The mirror remembers scripts too, and takes the proxy's answer for the cluster's.
func TestScriptFromAnOutageUnderTheMirror(t *testing.T) {
	const sha = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
	c := framework.StartCluster(t, 1)
	node := c.Leader()
	framework.Eventually(t, time.Minute, "the feature level", func() bool { return node.Client.WritesEntry() == framework.ThisEntry })
	m := mirrored{t: t, redis: launchRedis(t), limitd: node.Addr}
	m.proxy, _ = fixture.StartProxy(t, "--addr", m.limitd, "--mirror", "redis://"+m.redis)
	m.switchTo("limitd")
	node.Kill()
	client := framework.Dial(t, m.proxy)
	client.Expect(sha, "SCRIPT LOAD", "return 1")
	c.StartAll()
	framework.Eventually(t, time.Minute, "the proxy", func() bool { return client.Incr(t.Context(), "k").Err() == nil })
	client.Expect("1", "EVALSHA", sha, 0)
}
