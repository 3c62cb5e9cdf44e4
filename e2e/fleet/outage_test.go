//go:build fleet

package fleet

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/internal/fixture"
)

// Two nodes are lost, and empty ones get their addresses. Only the survivor has the policy.
func TestSurvivorAnswersBesideEmptyNodes(t *testing.T) {
	c := framework.StartCluster(t, 3)
	survivor := c.Leader()
	framework.WantReply(t, survivor.Client.Client, "1", "RL.POLICY", "SET", "[policy.p]\non_error='open'\nrule=[{name='r',by='user',limits='100/1d'}]")
	addr, metrics := startProxy(t, c.Nodes)
	for _, lost := range c.Others(survivor) {
		lost.Kill()
	}
	framework.AwaitHTTP(t, metrics, 200, "limitd_proxy_nodes_up 1\n")
	for _, lost := range c.Others(survivor) {
		empty, nd := successor(t, lost)
		nd.Args = append(nd.Args, "--join", framework.ReserveAddr(t, 1))
		empty.Start(nd)
	}
	framework.AwaitHTTP(t, metrics, 200, "limitd_proxy_nodes_up 3\n")
	for range 60 {
		reply, err := framework.Dial(t, addr).Do(t.Context(), "RL.CHECK", "p", "user=a").Result()
		if !strings.Contains(fmt.Sprint(reply), "degraded") {
			t.Fatalf("got %v, %v", reply, err)
		}
	}
}

// The proxy is frozen between calls, as on AWS Lambda.
func TestFrozenProxyFailsQuickly(t *testing.T) {
	c := framework.StartCluster(t, 3)
	addr := framework.ReserveAddr(t, 1)
	p := framework.Launch(t, c.Dir, "proxy", "proxy", "--listen", addr, "--addr", fixture.Addresses(c.Nodes...))
	p.AwaitLog("found the leader")
	app := framework.Dial(t, addr)
	invoke := func(frozen time.Duration, want string, within time.Duration) {
		time.Sleep(frozen)
		p.Cmd.Process.Signal(syscall.SIGCONT)
		defer p.Cmd.Process.Signal(syscall.SIGSTOP)
		began := time.Now()
		got := fmt.Sprint(app.Incr(t.Context(), "k").Result())
		t.Logf("frozen for %v: %.20q after %v", frozen, got, time.Since(began).Round(time.Millisecond))
		framework.CheckLatency(t, "the call", within, time.Since(began), began)
		if !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	const brief, long, quick = 1500 * time.Millisecond, 11 * time.Second, 400 * time.Millisecond
	invoke(0, "1 ", quick)
	survivor := c.Leader()
	for _, nd := range c.Others(survivor) {
		nd.Kill()
	}
	invoke(brief, "0 CLUSTERDOWN", 3*time.Second)
	for _, frozen := range []time.Duration{brief, brief, long, brief} {
		invoke(frozen, "0 CLUSTERDOWN", quick)
	}
	survivor.Kill()
	c.StartAll()
	invoke(brief, "2 ", quick)
}

// A proxy starts without a quorum, and one of its three addresses is a working staging cluster.
func TestStartWithoutAQuorumBesideAnotherCluster(t *testing.T) {
	c := framework.StartCluster(t, 3)
	framework.WantReply(t, c.Leader().Client.Client, "1", "INCR", "k")
	c.Nodes[0].Kill()
	c.Nodes[1].Kill()
	staging, stranger := successor(t, c.Nodes[0])
	staging.StartAll()
	framework.Eventually(t, patience, "the outage", func() bool { return info(c.Nodes[2], "ready") == 0 })
	time.Sleep(time.Second) // the survivor reports it to proxies a little later
	addr := framework.ReserveAddr(t, 1)
	framework.Launch(t, c.Dir, "proxy", "proxy", "--listen", addr, "--addr", fixture.Addresses(c.Nodes...)).AwaitLog("several clusters answer")
	app := framework.Dial(t, addr)
	if got, err := app.Incr(t.Context(), "k").Result(); !strings.HasPrefix(fmt.Sprint(err), "CLUSTERDOWN") {
		t.Errorf("got %v, %v", got, err)
	}
	c.Start(c.Nodes[1])
	c.AwaitReady(c.Nodes[2])
	framework.WantReply(t, app.Client, "2", "INCR", "k")
	framework.WantReply(t, stranger.Client.Client, "0", "EXISTS", "k")
}
