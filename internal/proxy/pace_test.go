package proxy

import (
	"crypto/rand"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/timers"
	"limitd/internal/testutil/testenv"
	"limitd/resp"
)

func watchful(cfg *Config, _ *resp.Config) { cfg.Watchful = true }

func TestProbesAreRareWhileRepliesCome(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c, probes := r.dial(r.addr), &r.nodes[1].probes
		r.idle()
		wantBetween(t, "probes in an idle minute", growth(probes, sleeping(time.Minute)), 10, 18)
		wantBetween(t, "probes in a busy minute", growth(probes, func() {
			for range 300 {
				c.do("PING", "+PONG")
				time.Sleep(200 * ms)
			}
		}), 10, 18)
	})
}

func TestOnlyTheBusyProxiesOfAFleetProbeInASlowMoment(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		for range 600 {
			var other link.Proxy
			rand.Read(other.ID[:])
			r.dial(r.nodes[1].direct).Write(link.AppendLink(nil, other.For(link.Status{}), nil))
		}
		c, probes := r.dial(r.addr), &r.nodes[1].probes
		slowCall := func() {
			r.atNextBatch(arrives, sleeping(300*ms))
			c.do("INCR k", ":")
		}
		r.idle()
		wantBetween(t, "probes during the first call", growth(probes, slowCall), 0, 0)
		wantBetween(t, "probes during the next", growth(probes, slowCall), 3, 5)
	})
}

func TestQuietProxyHasTwoConnectionsUntilCallsOverlap(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		first, second, follower := r.dial(r.addr), r.dial(r.addr), r.nodes[1]
		first.do("INCR k", ":1")
		r.idle()
		wantBetween(t, "connections of a quiet proxy", follower.connections(), 2, 2)
		r.atNextBatch(arrives, func() { second.do("PING", "+PONG") })
		first.do("INCR k", ":2")
		r.idle()
		time.Sleep(3 * timers.Spare) // each of the three has its own wait
		wantBetween(t, "connections after the overlap", follower.connections(), 5, 5)
		time.Sleep(5 * time.Minute)
		r.idle()
		wantBetween(t, "connections after five minutes", follower.connections(), 2, 2)
	})
}

func TestCallLeavesANodeThatHangs(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c, leader := r.dial(r.addr), r.nodes[0]
		for _, most := range []time.Duration{720 * ms, 370 * ms} { // a quiet proxy, and a busy one
			r.idle()
			if most < 400*ms {
				c.do("PING", "+PONG")
			}
			r.atNextBatch(arrives, func() { leader.silent.Store(true) })
			c.takes("INCR k", ":", 300*ms, most)
			leader.silent.Store(false)
			r.awaitBoth()
		}
	})
}

func TestWaitingCallLeavesANodeThatHangs(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		c.do("RL.TAKE k 1/50s", "* :1")
		c.send("RL.TAKE k 1/50s WAIT 60s")
		wantBetween(t, "probes in ten seconds", growth(&r.nodes[1].probes, sleeping(10*time.Second)), 24, 30)
		r.nodes[0].silent.Store(true)
		wantBetween(t, "copies at the other node", growth(&r.nodes[1].batches, sleeping(750*ms)), 1, 2)
	})
}

func TestDroppedLinksCostAPause(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		for i, step := range [][2]string{
			{"CLIENT KILL ID 999", ":0"}, // it would not be repeated
			{"WAIT 0 0", ":"},            // on a private connection
		} {
			r.awaitBoth()
			c.do(step[0], step[1])
			r.idle()
			r.each((*rigNode).dropLinks)
			c.takes(step[0], step[1], 300*ms, []time.Duration{950 * ms, 1600 * ms}[i])
		}
	})
}

func TestFailedCallFindsTheNewLeader(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.idle()
		r.nodes[0].kill()
		r.nodes[1].role.Store("leader")
		r.dial(r.addr).takes("INCR k", ":1", 0, 5*ms)
		time.Sleep(10 * ms)
		if got := r.proxy.nodes.View().Leader.Status.Node; got != r.nodes[1].addr {
			t.Errorf("%s leads", got)
		}
	})
}

func TestCallsAtAFollowerLookForTheLeader(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.nodes[0].role.Store("follower")
		r.idle()
		r.nodes[0].role.Store("leader")
		r.dial(r.addr).do("INCR k", ":1")
		time.Sleep(10 * ms)
		if r.proxy.nodes.View().Leader == nil {
			t.Error("the leader is not known")
		}
	})
}

func TestCallLeavesADeposedLeaderWithinOneSweep(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		r.idle()
		r.nodes[1].delay.Store(int64(ms)) // the old leader answers first
		r.atNextBatch(requestLost, func() {
			r.nodes[1].term.Store(2)
			r.nodes[1].role.Store("leader")
			time.Sleep(patience)
		})
		c.takes("INCR k", ":1", 50*ms, 60*ms)
	})
}

// Its late answer is from before the transfer.
func TestSubscriberOutlivesATransfer(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		subscriber := r.dial(r.addr)
		subscriber.do("SUBSCRIBE news", "* subscribe")
		r.idle()
		r.nodes[0].delay.Store(int64(50 * ms))
		r.nodes[1].delay.Store(int64(ms))
		r.nodes[1].term.Store(2)
		r.nodes[1].role.Store("leader")
		r.proxy.nodes.Hurry()
		synctest.Wait()
		r.nodes[0].role.Store("follower")
		time.Sleep(time.Second)
		subscriber.do("PING", "* pong")
	})
}

func TestStoppingNodeGetsTimeToAnswer(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c, leader := r.dial(r.addr), r.nodes[0]
		c.do("PING", "+PONG")
		r.Disk.Lock()
		c.send("INCR k")
		synctest.Wait()
		go leader.server.Drain(patience)
		time.Sleep(200 * ms)
		r.Disk.Unlock()
		c.expect(":1")
		wantBetween(t, "resends", r.proxy.stats.resends.Load(), 0, 0)
	})
}

// A pause of the proxy itself ends a read's timeout just before it would find the answer.
func TestAnswerRightAfterTheSilenceTimeoutCounts(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		subscriber := r.dial(r.addr)
		subscriber.do("SUBSCRIBE news", "* subscribe")
		r.nodes[0].delay.Store(int64(305 * ms))
		r.idle()
		subscriber.do("PING", "* pong")
	})
}

func TestDeadNodesConnectionsAreClosed(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.nodes[0].kill()
		r.idle()
		r.idle()
		wantBetween(t, "connections", r.proxy.nodes.Pools.Connections.Load(), 1, 1)
	})
}

func TestManyFailingCallsCauseTenSweepsASecond(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.beginOutage()
		c := r.dial(r.addr)
		wantBetween(t, "probes", growth(&r.nodes[0].probes, func() {
			for range 100 {
				c.do("INCR k", "-CLUSTERDOWN")
				time.Sleep(4 * ms)
			}
		}), 5, 8)
	})
}

func TestDroppedLinksAreAllReplacedWithOneWarning(t *testing.T) {
	var log testenv.Output
	simulate(t, func(cfg *Config, _ *resp.Config) { cfg.Log = slog.New(slog.NewTextHandler(&log, nil)) }, func(t *testing.T, r *rig) {
		r.restartProxy(r.nodes[0].addr)
		c := r.dial(r.addr)
		c.do("WAIT 0 0", ":")
		r.idle()
		r.nodes[0].dropLinks()
		c.takes("WAIT 0 0", ":", 0, 1400*ms)
		wantBetween(t, "warnings", strings.Count(log.String(), "node is down"), 1, 1)
	})
}
