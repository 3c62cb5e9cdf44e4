package proxy

import (
	"strings"
	"testing"
	"time"

	"limitd/internal/proxy/timers"
	"limitd/internal/proxy/watch"
)

// waitsFor is how long a call waits for a leader, with the default timeout.
const waitsFor = 2100 * ms

// restartWithLostMajority starts a proxy whose only node is the survivor of a lost quorum.
func (r *rig) restartWithLostMajority() {
	r.Down.Store(true)
	r.restartProxy(r.nodes[1].addr, r.net.FreeAddr(), r.net.FreeAddr())
}

// beginOutage has an idle proxy know of an outage that has outlasted its timeout.
func (r *rig) beginOutage() {
	r.DownFor.Store(int64(time.Minute))
	r.Down.Store(true)
	r.await("the outage is known", (*watch.View).InOutage)
	r.idle()
}

func TestOnlyTheFirstCallsOfAnOutageWait(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.Down.Store(true)
		c := r.dial(r.addr)
		c.takes("INCR k", "-CLUSTERDOWN", waitsFor, waitsFor+250*ms)
		r.DownFor.Store(int64(time.Minute))
		time.Sleep(200 * ms)
		c.takes("INCR k", "-CLUSTERDOWN", 0, ms)
		r.idle()
		c.takes("INCR k", "-CLUSTERDOWN", 0, 5*ms)

		r.nodes[0].unplugged.Store(true)
		r.idle()
		c.takes("INCR k", "-CLUSTERDOWN", 0, 105*ms)
		r.nodes[1].unplugged.Store(true)
		r.idle()
		r.dial(r.addr).takes("INCR k", "-CLUSTERDOWN", 0, 505*ms)
		r.dial(r.addr).takes("INCR k", "-CLUSTERDOWN", 0, 5*ms)
	})
}

// One batch begins when the cluster stops deciding, and another when the proxy notices that.
func TestLateDetectionDoesNotProlongTheWait(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile     string
		noticed, want time.Duration
	}{
		"a killed leader": {"PING", 300 * ms, waitsFor},
		"hanging disks":   {"PING", 1700 * ms, time.Second},
		"a slow leader":   {"INCR b", 1700 * ms, waitsFor},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, watchful, func(t *testing.T, r *rig) {
				r.atNextBatch(requestLost, sleeping(patience))
				r.dial(r.addr).send("INCR a")
				time.Sleep(c.noticed)
				r.dial(r.addr).do(c.meanwhile, "")
				r.DownFor.Store(int64(time.Minute))
				r.Down.Store(true)
				r.dial(r.addr).takes("INCR k", "-CLUSTERDOWN", c.want, c.want+10*ms)
			})
		})
	}
}

func TestNewProxyLearnsTheAgeOfAnOutage(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.DownFor.Store(int64(time.Hour))
		r.restartWithLostMajority()
		r.dial(r.addr).takes("INCR k", "-CLUSTERDOWN", 0, 10*ms)
	})
}

func TestFirstCallAfterAnOutageFindsTheNodes(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.each((*rigNode).kill)
		r.beginOutage()
		r.Down.Store(false)
		r.nodes[0].restart()
		r.nodes[0].delay.Store(int64(80 * ms))
		r.dial(r.addr).do("INCR k", ":1")
	})
}

// The last attempt fails at the survivor, and the proxy finds the leader meanwhile.
func TestCallIsRetriedWhenALeaderAppears(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.nodes[0].kill()
		r.beginOutage()
		r.Down.Store(false)
		r.nodes[0].restart()
		r.nodes[0].delay.Store(int64(80 * ms))
		r.nodes[1].dropLinks()
		r.dial(r.addr).do("INCR k", ":1")
	})
}

func TestCallWaitsForAnElectionAfterAnOutageThatHasEndedUnseen(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.beginOutage()
		r.nodes[0].term.Add(1)
		time.AfterFunc(time.Second, func() { r.Down.Store(false) })
		r.dial(r.addr).do("INCR k", ":1")
	})
}

// No node can tell the idle proxy of the time between them.
func TestTwoShortOutagesAreNotOneLongOne(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.idle()
		r.each((*rigNode).kill)
		r.proxy.nodes.Hurry()
		time.Sleep(500 * ms)
		r.each((*rigNode).restart)
		time.Sleep(2 * time.Second)
		r.each((*rigNode).kill)
		c := r.dial(r.addr)
		c.send("INCR k")
		time.Sleep(500 * ms)
		r.each((*rigNode).restart)
		c.expect(":1")
	})
}

func TestReadinessCheckFindsTheLeader(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.beginOutage()
		r.Down.Store(false)
		r.proxy.Ready()
		time.Sleep(10 * ms)
		if !r.proxy.Ready() {
			t.Error("the next check fails too")
		}
	})
}

func TestFailedSessionEndsSoonAfterTheOutage(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		for _, calling := range []bool{false, true} {
			r.each((*rigNode).kill)
			r.idle()
			r.idle()
			c, most := r.dial(r.addr), 2010*ms
			c.do("INCR k", "-CLUSTERDOWN")
			time.Sleep(2 * timers.HurriedSweeps) // for the sweeps that this call has asked for
			r.each((*rigNode).restart)
			began := time.Now()
			if calling {
				most = 1110 * ms
				time.Sleep(1100 * ms)
				c.do("INCR k", "-CLUSTERDOWN")
			}
			c.expectClose()
			wantBetween(t, "the time until the client can reconnect", time.Since(began), 0, most)
		}
	})
}

func TestSlowLeaderAnswersWithinTheProxysTimeout(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		c.Write([]byte(setOpenPolicy))
		c.expect(":1")
		r.Disk.Lock()
		defer r.Disk.Unlock()
		c.send("RL.CHECK p user=a")
		if got := c.reply(); !strings.Contains(got, "degraded") {
			t.Errorf("on_error was not applied: %s", got)
		}
		r.dial(r.addr).takes("SET k "+strings.Repeat("x", 20<<10), "-TRYAGAIN", 0, 2500*ms)
	})
}

func TestLateAttemptLeavesTheNodeTimeToAnswer(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.atNextBatch(requestLost, func() {
			time.Sleep(waitsFor - 10*ms)
			r.atNextBatch(arrives, sleeping(40*ms))
		})
		r.dial(r.addr).do("INCR k", ":1")
		wantBetween(t, "resends", r.proxy.stats.resends.Load(), 1, 1)
	})
}

func TestFailedElectionsDoNotMakeCallsWaitAgain(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.beginOutage()
		c := r.dial(r.addr)
		for range 5 {
			c.takes("INCR k", "-CLUSTERDOWN", 0, 5*ms)
			r.nodes[0].term.Add(1)
			time.Sleep(500 * ms)
		}
	})
}

func TestSurvivorIsToldThatAPipelineGoesOn(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.beginOutage()
		c := r.dial(r.addr)
		c.Write(append(encode("INCR k"), "*1\r\n"...))
		c.expect("-BUSY retry this command alone")
	})
}

func TestSurvivorThatWasCutOffDoesNotDateTheOutage(t *testing.T) {
	for _, evidence := range []func(*rig){
		func(r *rig) { r.proxy.nodes.Hurry() },
		func(r *rig) { r.dial(r.addr).do("INCR k", ":1") },
	} {
		simulate(t, nil, func(t *testing.T, r *rig) {
			r.DownFor.Store(int64(time.Hour))
			r.nodes[1].cutOff.Store(true)
			r.restartProxy(r.nodes[0].addr, r.nodes[1].addr, r.net.FreeAddr())
			r.idle()
			evidence(r) // of a leader
			time.Sleep(150 * ms)
			r.Down.Store(true)
			r.nodes[0].kill()
			r.dial(r.addr).takes("INCR k", "-CLUSTERDOWN", waitsFor-160*ms, waitsFor+10*ms)
		})
	}
}

func TestOldAnswerOfASurvivorDoesNotDateTheOutage(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.DownFor.Store(int64(time.Hour))
		r.nodes[1].cutOff.Store(true)
		r.restartProxy(r.nodes[0].addr, r.nodes[1].addr, r.net.FreeAddr())
		r.idle()
		time.Sleep(time.Second)
		r.nodes[1].cutOff.Store(false)
		r.nodes[1].dropLinks()
		r.nodes[0].kill()
		r.dial(r.addr).do("INCR k", ":1")
	})
}

func TestSweepOfAFailedSessionMakesNoOtherCallFail(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.each((*rigNode).kill)
		r.beginOutage()
		failed := r.dial(r.addr)
		failed.do("INCR k", "-CLUSTERDOWN")
		time.Sleep(1500 * ms)
		r.Down.Store(false)
		r.nodes[0].restart()
		r.nodes[0].delay.Store(int64(20 * ms))
		failed.do("INCR k", "-CLUSTERDOWN")
		r.dial(r.addr).do("INCR k", ":1")
	})
}

// The leader is gone again before a probe has seen it.
func TestDecidedBatchEndsAnOutage(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.each(func(n *rigNode) { n.cutOff.Store(true) })
		r.beginOutage()
		r.Down.Store(false)
		c := r.dial(r.addr)
		c.do("INCR k", ":1")
		r.Down.Store(true)
		c.takes("INCR k", "-CLUSTERDOWN", waitsFor, waitsFor+10*ms)
	})
}

func TestCallAtTheEndOfThePatienceFirstLooksForALeader(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.idle()
		r.DownFor.Store(int64(time.Minute))
		r.Down.Store(true)
		r.proxy.nodes.Hurry()
		time.Sleep(waitsFor - 10*ms)
		r.each((*rigNode).kill)
		r.Down.Store(false)
		r.nodes[0].restart()
		r.nodes[0].delay.Store(int64(20 * ms))
		r.dial(r.addr).do("INCR k", ":1")
	})
}
