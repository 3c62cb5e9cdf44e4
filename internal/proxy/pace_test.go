package proxy

import (
	"io"
	"net"
	"testing"
	"time"

	"limitd/internal/proxy/link"
	"limitd/internal/testutil/nettest"
	"limitd/resp"
)

// onlyCallsSweep makes a proxy learn nothing while it is idle.
func onlyCallsSweep(cfg *Config, _ *resp.Config) { cfg.quiet = time.Hour }

// awaitQuiet waits until a second has passed without a probe.
func (r *rig) awaitQuiet() {
	r.t.Helper()
	probes := func() int64 { return r.nodes[0].probes.Load() + r.nodes[1].probes.Load() }
	var last int64
	var quiet since
	r.eventually("the probes stop", func() bool {
		before := last
		last = probes()
		return quiet.lasted(freshFor+hurriedSweeps, time.Now(), last == before)
	})
}

// beginOutage has the proxy know of an outage that has outlasted its timeout.
func (r *rig) beginOutage() {
	r.Down.Store(true)
	r.await("the outage is known", func(v *view) bool { return len(v.led) == 0 })
	r.proxy.nodes.backdateOutage(time.Now().Add(-2 * patience))
}

func TestQuietProxyHasTwoConnectionsUntilCallsOverlap(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(cfg *Config, _ *resp.Config) { cfg.quiet = time.Hour })
	first, second, follower := r.dial(r.addr), r.dial(r.addr), r.nodes[1]
	open := func(want int64) func() bool {
		return func() bool { return follower.opened.Load()-follower.closed.Load() == want }
	}
	first.do("INCR k", ":1")
	r.awaitQuiet()
	r.eventually("it has one for probes and one for calls", open(2))

	r.Disk.Lock()
	first.send("INCR a")
	r.eventually("the batch is under way", func() bool { return r.nodes[0].batches.Load() == 2 })
	second.do("PING", "+PONG")
	r.Disk.Unlock()
	r.await("it prepares for a failover", func(*view) bool { return open(1 + warmConnections)() })
}

func TestQuietProxyLeavesANodeThatHangs(t *testing.T) {
	t.Parallel()
	r := newSilenceRig(t, onlyCallsSweep)
	r.awaitQuiet()
	r.fate.Store(new(func([]byte) fate {
		r.nodes[0].silent.Store(true)
		return arrives
	}))
	r.dial(r.addr).do("INCR k", ":1")
	if r.proxy.stats.timeouts.Load() > 0 {
		t.Error("the batch has waited for its timeout")
	}
}

func TestWaitingCallLeavesANodeThatHangs(t *testing.T) {
	t.Parallel()
	r := newSilenceRig(t, onlyCallsSweep)
	c := r.dial(r.addr)
	c.do("RL.TAKE k 1/50s", "* :1")
	c.send("RL.TAKE k 1/50s WAIT 60s")
	r.eventually("it waits", func() bool { return r.nodes[0].batches.Load() >= 3 })
	time.Sleep(patientSweeps) // so that the sweeps of its start are over
	r.nodes[0].silent.Store(true)
	r.eventually("it moves", func() bool { return r.nodes[1].batches.Load() > 0 })
}

func TestDroppedLinksCostAPause(t *testing.T) {
	t.Parallel()
	r := newSilenceRig(t, func(cfg *Config, _ *resp.Config) { cfg.quiet, cfg.Timeout = time.Hour, DefaultConfig().Timeout })
	c := r.dial(r.addr)
	for _, step := range [][2]string{
		{"CLIENT KILL ID 999", ":0"}, // it would not be repeated
		{"WAIT 0 0", ":"},            // on a private connection
	} {
		r.await("both nodes are up", func(v *view) bool { return len(v.led) == 2 })
		c.do(step[0], step[1])
		r.awaitQuiet()
		for _, n := range r.nodes {
			n.dropped.Store(n.opened.Load())
		}
		c.do(step[0], step[1])
	}
	if r.proxy.stats.timeouts.Load() > 0 {
		t.Error("a batch has waited for its timeout")
	}
}

func TestRefusedProxyBacksOff(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(cfg *Config, _ *resp.Config) { cfg.Watchful = true })
	full := r.nodes[1]
	full.behind.Store(nettest.Start(t, func(c net.Conn) {
		io.WriteString(c, "-ERR max number of clients reached\r\n")
		linger(c)
	}))
	before, began := full.opened.Load(), time.Now()
	full.server.Close()
	r.eventually("it keeps trying", func() bool { return full.opened.Load() >= before+8 })
	if took := time.Since(began); took < 1500*time.Millisecond {
		t.Errorf("eight dials in %v", took)
	}
}

func TestFirstCallAfterAnOutageFindsTheNodes(t *testing.T) {
	t.Parallel()
	r := newSilenceRig(t, onlyCallsSweep)
	closed := nettest.Start(t, func(c net.Conn) { c.Close() })
	r.beginOutage()
	for _, n := range r.nodes {
		n.behind.Store(closed)
		n.dropped.Store(n.opened.Load())
	}
	r.await("all nodes are down", func(v *view) bool { return v.nodesUp() == 0 })
	r.awaitQuiet()
	r.Down.Store(false)
	r.nodes[0].behind.Store(r.nodes[0].direct)
	r.dial(r.addr).do("INCR k", ":1")
}

func TestFirstCallAfterAnOutageOutlivesTheSurvivorsDroppedLinks(t *testing.T) {
	t.Parallel()
	r := newSilenceRig(t, onlyCallsSweep)
	lost, survivor := r.nodes[0], r.nodes[1]
	r.beginOutage()
	lost.behind.Store(nettest.Start(t, func(c net.Conn) { c.Close() }))
	direct := r.dial(lost.direct)
	for _, id := range direct.clientIDs("name=limitd-proxy") {
		direct.do("CLIENT KILL ID "+id, ":")
	}
	r.await("one node is down", func(v *view) bool { return v.nodesUp() == 1 })
	r.awaitQuiet()
	r.Down.Store(false)
	lost.behind.Store(lost.direct)
	survivor.dropped.Store(survivor.opened.Load())
	ns := r.proxy.nodes
	ns.mu.Lock()
	ns.pulse.Store(&pulse{at: time.Now().Add(-2 * shortestFreeze)})
	ns.mu.Unlock()
	r.dial(r.addr).do("INCR k", ":1")
}

func TestCallWaitsForAnElectionAfterAnOutageThatHasEndedUnseen(t *testing.T) {
	t.Parallel()
	r := newRig(t, onlyCallsSweep)
	r.beginOutage()
	r.awaitQuiet()
	r.nodes[0].term.Add(1)
	c := r.dial(r.addr)
	c.send("INCR k")
	r.eventually("a new outage begins", func() bool { return time.Since(r.proxy.nodes.view().outage) < patience })
	r.Down.Store(false)
	c.expect(":1")
}

func TestReadinessCheckFindsTheLeader(t *testing.T) {
	t.Parallel()
	r := newRig(t, onlyCallsSweep)
	r.beginOutage()
	r.awaitQuiet()
	r.Down.Store(false)
	r.eventually("the proxy is ready", r.proxy.Ready)
}

// onlyPort is the port of an unsharded cluster.
type onlyPort struct{ Port }

func (onlyPort) Self() link.Proxy {
	return link.Proxy{Front: func() string { return "127.0.0.1:6380" }}
}
func (onlyPort) Cluster() link.History                         { return link.History{} }
func (onlyPort) Admit(string, link.Status, link.History) error { return nil }

func TestClusterClientsCallFollowsAProbe(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(cfg *Config, _ *resp.Config) {
		cfg.quiet, cfg.Port = time.Hour, onlyPort{}
	})
	r.awaitQuiet()
	r.nodes[0].term.Store(7) // as a new shard map would
	r.dial(r.addr).do("PING", "+PONG")
	if r.proxy.nodes.view().term != 7 {
		t.Error("the proxy has answered by an old view")
	}
}
