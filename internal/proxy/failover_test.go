package proxy

import (
	"sync/atomic"
	"testing"
	"time"

	"limitd/resp"
)

func TestIdleProxyLeavesAHungNodeWhenItsPingIsOverdue(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		r.idle()
		r.nodes[0].silent.Store(true)
		c.takes("INCR k", ":1", 50*ms, 55*ms)
	})
}

func TestLatePingsCauseNoHandshake(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		dials := func() int64 { return r.nodes[0].dials.Load() + r.nodes[1].dials.Load() }
		atStart := dials()
		r.eventually("the regular recheck has passed", func() bool { return dials() > atStart })
		r.idle()
		r.each(func(n *rigNode) { n.delay.Store(int64(200 * ms)) })
		wantBetween(t, "dials", growth(&r.nodes[0].dials, func() {
			c.takes("INCR k", ":1", 400*ms, 455*ms)
			r.idle()
		}), 0, 0)
	})
}

// The proxy has no connection to the successor, and the old leader is only slow.
func TestCallLeavesALeaderOnAFollowersWordAndSubscribersStay(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c, subscriber := r.dial(r.addr), r.dial(r.addr)
		subscriber.do("SUBSCRIBE news", "* subscribe")
		r.idle()
		c.do("INCR k", ":1")
		r.nodes[0].delay.Store(int64(250 * ms))
		r.each(func(n *rigNode) {
			n.term.Store(2)
			n.role.Store("follower")
		})
		c.takes("INCR k", ":2", 100*ms, 105*ms)
		r.idle()
		subscriber.do("PING", "* pong")
	})
}

func TestHeldProbeBringsTheNewsOfAnElection(t *testing.T) {
	var election atomic.Pointer[time.Time]
	holding := func(_ *Config, node *resp.Config) {
		node.AwaitElection = func(d time.Duration) {
			if at := election.Load(); at != nil {
				time.Sleep(min(d, time.Until(*at)))
			}
		}
	}
	for _, after := range []time.Duration{110 * ms, 170 * ms, 210 * ms, 310 * ms} {
		election.Store(nil)
		simulate(t, holding, func(t *testing.T, r *rig) {
			c := r.dial(r.addr)
			r.idle()
			c.do("INCR k", ":1")
			r.nodes[0].silent.Store(true)
			election.Store(new(time.Now().Add(after)))
			time.AfterFunc(after-ms, func() { r.nodes[1].term.Store(2) })
			c.takes("INCR k", ":2", after, after+5*ms)
		})
	}
}

func TestDistantNodesAreNotLate(t *testing.T) {
	var holds atomic.Bool
	holding := func(_ *Config, node *resp.Config) {
		node.AwaitElection = func(d time.Duration) {
			if holds.Load() {
				time.Sleep(d)
			}
		}
	}
	simulate(t, holding, func(t *testing.T, r *rig) {
		r.each(func(n *rigNode) { n.delay.Store(int64(180 * ms)) })
		r.restartProxy(r.nodes[0].addr, r.nodes[1].addr)
		r.idle()
		c := r.dial(r.addr)
		c.takes("INCR k", ":1", 360*ms, 365*ms)
		c.do("SUBSCRIBE news", "* subscribe")
		holds.Store(true)
		r.idle()
		c.do("PING", "* pong")
	})
}

func TestProxyWithoutNodesFindsThemSoonAfterTheirReturn(t *testing.T) {
	simulate(t, watchful, func(t *testing.T, r *rig) {
		for range 10 {
			r.each((*rigNode).kill)
			time.Sleep(5 * time.Second)
			r.each((*rigNode).restart)
			time.Sleep(210 * ms)
			r.dial(r.addr).do("INCR k", ":")
		}
	})
}

// The survivor's error is on its way while the proxy finds the leader.
func TestSurvivorsErrorGivesWayToALeader(t *testing.T) {
	loseTheCommit := func(r *rig) {
		r.Down.Store(false)
		r.InDoubt.Store(true)
		r.LastEntry.Store(true)
	}
	for name, test := range map[string]struct {
		atSurvivor func(*rig)
		next       string // the start of a further command
		loseResend bool
		want       string
	}{
		"CLUSTERDOWN":             {want: ":1"},
		"BUSY":                    {next: "*1\r\n", want: ":1"},
		"INDOUBT":                 {atSurvivor: loseTheCommit, want: ":1"},
		"CLUSTERDOWN, and no end": {loseResend: true, want: "-CLUSTERDOWN"},
		"INDOUBT, and no end":     {atSurvivor: loseTheCommit, loseResend: true, want: "-INDOUBT"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, watchful, func(t *testing.T, r *rig) {
				r.nodes[0].kill()
				r.beginOutage()
				r.nodes[0].restart()
				time.Sleep(2 * time.Second)
				r.atNextBatch(arrives, func() {
					if test.atSurvivor != nil {
						test.atSurvivor(r)
					}
					r.nodes[1].delay.Store(int64(280 * ms))
					time.AfterFunc(10*ms, func() {
						r.Down.Store(false)
						if test.loseResend {
							r.atNextBatch(arrives, func() { r.Down.Store(true) })
						}
					})
				})
				c := r.dial(r.addr)
				c.Write(append(encode("INCR k"), test.next...))
				c.expect(test.want)
			})
		})
	}
}
