package proxy

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/proxy/watch"
)

func TestFreezeDuringABatch(t *testing.T) {
	for freeze, want := range map[time.Duration]string{5 * time.Second: ":1", 5 * time.Minute: ":1", time.Hour: "-INDOUBT"} {
		simulate(t, nil, func(t *testing.T, r *rig) {
			c := r.dial(r.addr)
			r.atNextBatch(arrives, func() {
				r.nodes[0].delay.Store(int64(3 * time.Second))
				go r.freeze(freeze)
			})
			c.send("INCR k")
			time.Sleep(time.Second)
			r.nodes[0].delay.Store(0)
			c.expect(want)
			r.dial(r.addr).do("INCR k", ":2")
		})
	}
}

func TestFrozenProxyRemembersAnOutage(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		r.idle()
		r.DownFor.Store(int64(time.Minute))
		r.Down.Store(true)
		c.takes("INCR k", "-CLUSTERDOWN", waitsFor, waitsFor+10*ms)
		for _, freeze := range []time.Duration{2 * time.Second, 30 * time.Second} {
			r.freeze(freeze)
			c.takes("INCR k", "-CLUSTERDOWN", 0, 10*ms)
		}
		r.freeze(time.Minute)
		c.takes("INCR k", "-CLUSTERDOWN", waitsFor, waitsFor+10*ms)
	})
}

func TestNoConnectionIsTrustedAfterALongFreeze(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.each((*rigNode).dropLinks)
		r.freeze(10 * time.Second)
		r.dial(r.addr).takes("INCR k", ":1", 0, 10*ms)
	})
}

func TestDialThatAFreezeInterruptsIsRepeated(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.each(func(n *rigNode) { n.unplugged.Store(true) })
		r.beginOutage()
		r.dial(r.addr).do("QUIT", "-CLUSTERDOWN")
		r.each(func(n *rigNode) { n.unplugged.Store(false) })
		r.Down.Store(false)
		r.freeze(2 * time.Second)
		r.dial(r.addr).takes("INCR k", ":1", 0, 400*ms)
	})
}

func TestOnlyRunningTimeMovesTheProxy(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.join(production, production)
		r.nodes[0].kill()
		r.nodes[1].history.Store(&recovered)
		for i := range 8 {
			r.freeze(5 * time.Minute)
			time.Sleep(510 * ms)
			if moved := r.proxy.nodes.View().History == recovered; (moved && i < 4) || (!moved && i == 7) {
				t.Fatalf("after invocation %d, moved is %v", i, moved)
			}
		}
	})
}

func TestFreezeIsNoPartOfTheWaitForALeader(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		r.each((*rigNode).kill)
		c.send("INCR k")
		time.Sleep(500 * ms)
		r.freeze(5 * time.Second)
		time.Sleep(500 * ms)
		r.each((*rigNode).restart)
		c.expect(":1")
	})
}

func TestBatchThatAFreezeHasEndedDoesNotDateAnOutage(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.nodes[1].kill()
		r.nodes[0].cutOff.Store(true)
		r.await("the outage is known", (*watch.View).InOutage)
		r.dial(r.addr).send("INCR a")
		synctest.Wait()
		r.freeze(time.Hour)
		r.nodes[0].kill()
		r.dial(r.addr).takes("INCR k", "-CLUSTERDOWN", waitsFor, waitsFor+10*ms)
	})
}

func TestFreezeDuringAWaitIsSkippedOnce(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		c.do("RL.TAKE k 1/1d", "* :1")
		c.send("RL.TAKE k 1/1d WAIT 50s")
		r.awaitWaiters(1, 0)
		r.loseAll()
		r.freeze(20 * time.Second)
		thawed := time.Now()
		c.expect("-INDOUBT")
		wantBetween(t, "the time until the error", time.Since(thawed), 0, 2500*ms)
	})
}

func TestLastAttemptThatAFreezeInterruptsFindsTheLeader(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.beginOutage()
		r.atNextBatch(requestLost, func() {
			r.Down.Store(false)
			r.each(func(n *rigNode) { n.delay.Store(int64(10 * ms)) })
			r.freeze(20 * time.Second)
		})
		r.dial(r.addr).do("INCR k", ":1")
	})
}

func TestFreezeIsNoPartOfTheWaitForAFreshView(t *testing.T) {
	for _, freeze := range []time.Duration{2 * time.Second, 20 * time.Second} {
		simulate(t, nil, func(t *testing.T, r *rig) {
			r.each((*rigNode).kill)
			r.beginOutage()
			r.each(func(n *rigNode) {
				n.restart()
				n.unplugged.Store(true)
				n.delay.Store(int64(20 * ms))
			})
			c := r.dial(r.addr)
			c.send("INCR k")
			time.Sleep(10 * ms)
			r.Down.Store(false)
			r.each(func(n *rigNode) { n.unplugged.Store(false) })
			r.freeze(freeze)
			c.expect(":1")
		})
	}
}

// An idle proxy's last pulse can be half a second before the batch, and so before the freeze.
func TestFreezePostponesTheTimeoutOnlyByItsLength(t *testing.T) {
	const freeze = 1100 * ms
	for _, idle := range []time.Duration{50 * ms, 250 * ms, 450 * ms} {
		simulate(t, nil, func(t *testing.T, r *rig) {
			c := r.dial(r.addr)
			c.do("INCR k", ":1")
			time.Sleep(10*time.Second + idle)
			var first sync.Once
			r.fate.Store(new(func([]byte) fate {
				first.Do(func() { go r.freeze(freeze) })
				time.Sleep(patience)
				return requestLost
			}))
			due := r.proxy.cfg.Timeout + freeze
			c.takes("INCR k", "-INDOUBT", due-10*ms, due+ms)
		})
	}
}
