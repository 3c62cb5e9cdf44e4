package proxy

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"limitd/internal/proxy/watch"
)

func TestRefusedProxyBacksOff(t *testing.T) {
	simulate(t, watchful, func(t *testing.T, r *rig) {
		n := r.nodes[1]
		time.Sleep(time.Second)
		for range 2 { // a success resets the backoff
			n.kill()
			wantBetween(t, "dials in the first second", growth(&n.dials, sleeping(time.Second)), 3, 5)
			wantBetween(t, "dials in the next ten", growth(&n.dials, sleeping(10*time.Second)), 9, 14)
			n.restart()
			r.idle()
		}
	})
}

func TestDialThatTimesOutIsRepeatedAtOnce(t *testing.T) {
	simulate(t, watchful, func(t *testing.T, r *rig) {
		n := r.nodes[1]
		n.unplugged.Store(true)
		r.idle()
		wantBetween(t, "dials in ten seconds", growth(&n.dials, sleeping(10*time.Second)), 9, 11)
	})
}

func TestSlowNodeGetsNoHandshakes(t *testing.T) {
	simulate(t, watchful, func(t *testing.T, r *rig) {
		n := r.nodes[1]
		n.delay.Store(int64(250 * ms))
		wantBetween(t, "dials of a new proxy", growth(&n.dials, func() {
			r.restartProxy(r.nodes[0].addr, n.addr)
			time.Sleep(550 * ms)
		}), 2, 2)
		n.delay.Store(int64(450 * ms))
		wantBetween(t, "dials while its answers are late", growth(&n.dials, sleeping(10*time.Second)), 0, 0)
	})
}

func TestIdleProxyReconnectsInOneSweep(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.idle()
		r.nodes[1].kill()
		r.nodes[1].restart()
		r.proxy.nodes.Hurry()
		time.Sleep(10 * ms)
		wantBetween(t, "nodes that are up", r.proxy.nodes.View().NodesUp, 2, 2)
	})
}

func TestRestartedNodeGetsFewHandshakes(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c, n := r.dial(r.addr), r.nodes[0]
		r.idle()
		c.do("PING", "+PONG")
		time.Sleep(200 * ms)
		n.kill()
		n.restart()
		wantBetween(t, "dials", growth(&n.dials, func() { c.do("INCR k", ":1") }), 1, 3)
	})
}

func TestAddressesAreRecheckedInTurn(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		time.Sleep(5 * time.Minute)
		r.each(func(n *rigNode) { wantBetween(t, "dials", n.dials.Load(), 6, 8) })
	})
}

// An expired certificate has that effect.
func TestNodesThatRefuseNewConnectionsAreReportedAndStillUsed(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.each(func(n *rigNode) { n.refuses.Store(true) })
		r.await("one refusal", func(v *watch.View) bool { return v.Led[0].Refuses || v.Led[1].Refuses })
		r.idle()
		if r.proxy.Ready() {
			t.Error("the proxy is ready")
		}
		r.dial(r.addr).do("INCR k", ":1")
		r.each(func(n *rigNode) { n.refuses.Store(false) })
		r.eventually("it is ready again", r.proxy.Ready)
	})
}

func TestTargetsAreReadAgain(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.restartProxy(r.nodes[0].addr)
		time.Sleep(ms)
		r.list(r.nodes[0].addr, r.nodes[1].addr)
		r.idle()
		wantBetween(t, "nodes that are up before a reload is due", r.proxy.nodes.View().NodesUp, 1, 1)
		time.Sleep(10 * time.Second)
		wantBetween(t, "nodes that are up", r.proxy.nodes.View().NodesUp, 2, 2)
		r.idle()
		r.proxy.Reload()
		wantBetween(t, "dials after a reload", growth(&r.nodes[0].dials, sleeping(10*ms)), 1, 1)
	})
}

func TestSurvivorGetsNoHandshakesThatSearchForALeader(t *testing.T) {
	simulate(t, watchful, func(t *testing.T, r *rig) {
		r.restartWithLostMajority()
		wantBetween(t, "dials", growth(&r.nodes[1].dials, sleeping(10*time.Second)), 2, 3)
	})
}

// balancer returns an address that leads to the node that pick names, given the number of the connection.
func (r *rig) balancer(pick func(int64) int64) string {
	var number atomic.Int64
	return r.serve(func(from net.Conn) { r.nodes[pick(number.Add(1))].relay(from) })
}

func inTurn(number int64) int64 { return number % 2 }

func TestOneAddressLeadsToTwoNodes(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.restartProxy(r.balancer(inTurn))
		c := r.dial(r.addr)
		c.do("INCR k", ":1")
		r.awaitBoth()
		r.nodes[0].silent.Store(true)
		c.do("INCR k", ":2")
		wantBetween(t, "further batches at the silent node", growth(&r.nodes[0].batches, func() {
			for range 10 {
				c.do("PING", "+PONG")
			}
		}), 0, 0)
	})
}

func TestCallSearchesBehindALoadBalancer(t *testing.T) {
	simulate(t, watchful, func(t *testing.T, r *rig) {
		r.nodes[1].cutOff.Store(true)
		r.restartProxy(r.balancer(func(number int64) int64 { return 1 - min(number/3, 1) }))
		r.dial(r.addr).takes("INCR k", ":1", 0, 1200*ms)
	})
}

// useName restarts the proxy with a name, whose addresses answer gives. The first node is at 127.0.0.1.
func (r *rig) useName(answer *atomic.Pointer[[]string]) (lookups *atomic.Int64) {
	r.stop()
	lookups = new(atomic.Int64)
	_, port, _ := net.SplitHostPort(r.nodes[0].addr)
	r.list("limitd.test:" + port)
	cfg := r.proxy.cfg
	cfg.Lookup = func(context.Context, string) ([]string, error) {
		lookups.Add(1)
		time.Sleep(20 * ms)
		if ips := answer.Load(); ips != nil {
			return *ips, nil
		}
		return nil, errors.New("no such host")
	}
	r.startProxy(cfg)
	return lookups
}

func TestNamesAreResolvedAgain(t *testing.T) {
	simulate(t, watchful, func(t *testing.T, r *rig) {
		var answer atomic.Pointer[[]string]
		lookups := r.useName(&answer)
		r.await("the lookup fails", func(v *watch.View) bool { return v.Cause().Error() == "no such host" })
		answer.Store(&[]string{"127.0.0.1", "127.0.0.2"}) // nothing listens at the second
		c, n := r.dial(r.addr), r.nodes[0]
		c.takes("INCR k", ":1", 0, 350*ms)

		answer.Store(nil)
		wantBetween(t, "lookups in ten seconds", growth(lookups, sleeping(10*time.Second)), 8, 10)
		c.do("INCR k", ":2")

		answer.Store(&[]string{"127.0.0.2"}) // the node leaves DNS, and pauses
		n.silent.Store(true)
		time.Sleep(3 * time.Second)
		n.silent.Store(false)
		r.idle()
		c.do("INCR k", ":3")

		n.kill()
		r.idle()
		wantBetween(t, "dials once it is dead too", growth(&n.dials, r.idle), 0, 0)
	})
}

func TestFirstCallAfterAnOutageFindsANewAddress(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		var answer atomic.Pointer[[]string]
		answer.Store(&[]string{"127.0.0.2"})
		r.useName(&answer)
		r.idle()
		answer.Store(&[]string{"127.0.0.1"})
		r.dial(r.addr).do("INCR k", ":1")
	})
}

func TestNewConnectionDoesNotHideThatTheOthersWereDropped(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		r.idle()
		c.do("INCR k", ":1")
		r.each((*rigNode).dropLinks)
		r.proxy.Reload()
		c.takes("INCR k", ":2", 0, time.Second)
	})
}

// The targets carry the certificates.
func TestTargetsAreReadAtOnceWhileANodeIsDown(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.restartProxy(r.net.FreeAddr())
		time.Sleep(time.Second)
		r.list(r.nodes[0].addr)
		r.dial(r.addr).takes("INCR k", ":1", 0, 410*ms)
	})
}

func TestPoolDialsAgainIfItsLoadBalancerLeadsToANodeThatHangs(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.nodes[1].silent.Store(true)
		r.restartProxy(r.balancer(func(number int64) int64 {
			if number == 2 { // the pool's first dial; a recheck of the address may come at any time after it
				return 1
			}
			return 0
		}))
		r.dial(r.addr).takes("INCR k", ":1", 600*ms, 900*ms)
	})
}
