package proxy

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/watch"
)

var (
	production = link.History{Cluster: "production", Generation: 1}
	recovered  = link.History{Cluster: "production", Generation: 2}
	staging    = link.History{Cluster: "a-staging", Generation: 5}
)

// join gives the nodes their histories. The proxy serves the first.
func (r *rig) join(first, second link.History) {
	r.nodes[0].history.Store(&first)
	r.await("the history is chosen", func(v *watch.View) bool { return v.History == first })
	r.nodes[1].history.Store(&second)
	r.idle()
}

// The first node stays up.
func TestProxyFollowsItsListToAnotherCluster(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.join(production, production)
		c, subscriber := r.dial(r.addr), r.dial(r.addr)
		c.do("INCR k", ":1")
		subscriber.do("SUBSCRIBE news", "* subscribe")

		r.nodes[1].history.Store(&staging)
		r.list(r.nodes[1].addr)
		r.proxy.Reload()
		began := time.Now()
		subscriber.expectClose()
		wantBetween(t, "the time until the move", time.Since(began), 10*time.Second, 17*time.Second)
		wantBetween(t, "batches at the old cluster", growth(&r.nodes[0].batches, func() { c.do("INCR k", ":2") }), 0, 0)
		r.idle()
		wantBetween(t, "clusters", r.proxy.nodes.View().Histories, 1, 1)
	})
}

func TestAnotherClusterGetsNoBatch(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.join(production, staging)
		r.nodes[1].term.Store(99)
		r.nodes[1].role.Store("leader")
		r.idle()
		r.lose(replyLost, "INCR")
		r.dial(r.addr).do("INCR k", ":1")
		wantBetween(t, "batches at the other cluster", r.nodes[1].batches.Load(), 0, 0)
	})
}

func TestBatchInDoubtStaysInItsHistory(t *testing.T) {
	simulate(t, watchful, func(t *testing.T, r *rig) {
		r.join(production, production)
		r.join(production, recovered)
		subscriber := r.dial(r.addr)
		subscriber.do("SUBSCRIBE news", "* subscribe")
		r.nodes[0].cutOff.Store(true)
		time.Sleep(2300 * ms) // the proxy moves after its timeout
		r.atNextBatch(requestLost, sleeping(time.Second))
		r.dial(r.addr).takes("INCR k", "-INDOUBT", 0, 1100*ms)
		r.dial(r.addr).do("INCR k", ":1")
		subscriber.SetDeadline(r.deadline())
		subscriber.expectClose()
	})
}

// The node might join a cluster that has the first copy's effect, but not its record.
func TestBatchInDoubtAvoidsAnEmptyNode(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.join(production, link.History{})
		r.lose(replyLost, "INCR")
		r.dial(r.addr).do("INCR k", ":1")
		wantBetween(t, "batches at the empty node", r.nodes[1].batches.Load(), 0, 0)
	})
}

func TestNewProxyDoesNotWaitLongForADeadAddress(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.join(production, production)
		r.restartProxy(r.nodes[0].addr, r.nodes[1].addr, r.serve(func(net.Conn) { time.Sleep(patience) }))
		r.dial(r.addr).takes("INCR k", ":1", 50*ms, 60*ms)
	})
}

func TestProxyStaysWhileItsLoadBalancerSometimesLeadsToItsCluster(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.join(production, staging)
		r.restartProxy(r.balancer(func(number int64) int64 { return min(number%10/3, 1) }))
		r.await("both clusters are seen", func(v *watch.View) bool { return v.Histories == 2 })
		for range 300 {
			time.Sleep(time.Second)
			if v := r.proxy.nodes.View(); v.History != production || v.Histories != 2 {
				t.Fatalf("the proxy serves %v, and reports %d clusters", v.History, v.Histories)
			}
		}
	})
}

func TestRepointedLoadBalancerLeavesNoAlert(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.join(production, staging)
		var target atomic.Int64
		zone := func() string { return r.balancer(func(int64) int64 { return target.Load() }) }
		r.restartProxy(zone(), zone(), zone())
		r.idle()
		target.Store(1)
		r.await("the move", func(v *watch.View) bool { return v.History == staging })
		r.idle()
		wantBetween(t, "clusters", r.proxy.nodes.View().Histories, 1, 1)
	})
}

func TestMoveCostsTheNewClusterFewHandshakes(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.join(production, staging)
		r.restartProxy(r.nodes[0].addr)
		r.idle()
		r.list(r.nodes[1].addr)
		wantBetween(t, "dials", growth(&r.nodes[1].dials, func() {
			r.await("the move", func(v *watch.View) bool { return v.History == staging })
		}), 1, 3)
	})
}
