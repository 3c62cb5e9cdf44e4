package proxy

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/proxy/link"
)

// idleNodes has no pulse, so each sleep of a test is a freeze.
func idleNodes() *nodes { return newNodes(new(DefaultConfig()), nil, nil) }

func TestFreezeIsNoPartOfAnOutage(t *testing.T) {
	const ran = 900 * time.Millisecond
	for freeze, want := range map[time.Duration]time.Duration{5 * time.Second: ran, 30 * time.Second: ran, time.Hour: 0} {
		synctest.Test(t, func(t *testing.T) {
			ns := idleNodes()
			time.Sleep(ran)
			ns.beat()
			time.Sleep(freeze)
			ns.noticeFreeze(time.Now())
			if lasted := time.Since(ns.view().outage); lasted != want {
				t.Errorf("after a freeze of %v, the outage has lasted %v", freeze, lasted)
			}
		})
	}
}

func TestOnlyRunningTimeMovesTheProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := idleNodes()
		ns.history.served = production
		ns.publish()
		const run = 500 * time.Millisecond
		for ran := run; ran <= ns.cfg.Timeout; ran += run {
			time.Sleep(5 * time.Minute)
			ns.beat()
			n := &node{err: errDeposed, status: link.Status{History: recovered, Role: link.Leader, Process: "p"}, stop: func() {}}
			n.via.Store(&address{listed: true, last: n})
			ns.addresses["a"] = n.via.Load()
			ns.byKey["p"] = n
			time.Sleep(run)
			ns.publish()
			if moved := ns.view().history == recovered; moved != (ran == ns.cfg.Timeout) {
				t.Fatalf("after running for %v, the proxy serves %v", ran, ns.view().history)
			}
		}
	})
}

func TestFreezePostponesADeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns, d := idleNodes(), delivery{deadline: time.Now().Add(time.Second)}
		for _, want := range []time.Duration{time.Second, time.Second, 0} {
			time.Sleep(resendWithin / 3)
			d.skipFreezes(ns, time.Now())
			if left := time.Until(d.deadline); left != want {
				t.Errorf("after %v, %v is left, want %v", d.frozen, left, want)
			}
		}
	})
}

func TestFreezeDuringABatch(t *testing.T) {
	for freeze, want := range map[time.Duration]string{5 * time.Minute: ":1", time.Hour: "-INDOUBT"} {
		r := newRig(t, nil)
		var done atomic.Bool
		r.fate.Store(new(func([]byte) fate {
			if done.Swap(true) {
				return arrives
			}
			ns := r.proxy.nodes
			ns.mu.Lock()
			defer ns.mu.Unlock()
			ns.pulse.Store(&pulse{at: time.Now().Add(-freeze)})
			return replyLost
		}))
		r.dial(r.addr).do("INCR k", want)
		r.dial(r.addr).do("INCR k", ":2")
	}
}
