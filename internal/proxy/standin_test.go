package proxy

import (
	"crypto/sha256"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/watch"
	"limitd/resp"
)

// testPort is the port of shard 0, without a map.
type testPort struct {
	others  []*Proxy
	refuses atomic.Bool
}

func (*testPort) Self() link.Proxy {
	return link.Proxy{Front: func() string { return "127.0.0.1:6380" }}
}
func (*testPort) Shard() int            { return 0 }
func (*testPort) Note(link.Traits)      {}
func (*testPort) Cluster() link.History { return link.History{} }
func (p *testPort) All() []*Proxy       { return p.others }

func (p *testPort) Admit(string, link.Status, link.History) error {
	if p.refuses.Load() {
		return errors.New("not in the map")
	}
	return nil
}

func sharded(cfg *Config, _ *resp.Config) {
	cfg.Port = new(testPort)
	cfg.Sharded = true
}

// addShard starts another rig, whose nodes can stand in.
func (r *rig) addShard() *rig {
	other := newRig(r.t, sharded)
	r.proxy.cfg.Port.(*testPort).others = []*Proxy{other.proxy}
	return other
}

func TestClusterClientsCallFollowsAProbe(t *testing.T) {
	simulate(t, sharded, func(t *testing.T, r *rig) {
		r.idle()
		r.nodes[0].term.Store(7) // as a new shard map would
		r.dial(r.addr).takes("PING", "+PONG", 0, 5*ms)
		wantBetween(t, "the term in the view", r.proxy.nodes.View().Leader.Status.Term, 7, 7)

		// It waits only for the leader, and only after a pause.
		r.idle()
		r.nodes[1].unplugged.Store(true)
		r.nodes[0].delay.Store(int64(20 * ms))
		r.dial(r.addr).takes("PING", "+PONG", 60*ms, 80*ms)
		time.Sleep(500 * ms)
		r.dial(r.addr).takes("PING", "+PONG", 20*ms, 20*ms)
	})
}

func TestStandInAnswersNoBatchInDoubt(t *testing.T) {
	simulate(t, sharded, func(t *testing.T, r *rig) {
		r.addShard()
		r.atNextBatch(arrives, func() { r.each(func(n *rigNode) { n.delay.Store(int64(patience)) }) })
		c := r.dial(r.addr)
		c.do("INCR k", "-INDOUBT")
		c.SetDeadline(r.deadline())
		c.expectClose() // so that it can log in again, at the stand-in
		r.dial(r.nodes[0].direct).do("GET k", "1")
	})
}

func TestStandInAnswersAtOnceWhatNeedsNoLeader(t *testing.T) {
	simulate(t, sharded, func(t *testing.T, r *rig) {
		other := r.addShard()
		r.idle()
		r.each((*rigNode).kill)
		c := r.dial(r.addr)
		c.takes("PING", "+PONG", 0, 200*ms)
		c.takes("INCR k", "-BUSY", waitsFor-200*ms, waitsFor+10*ms)
		wantBetween(t, "batches at the stand-ins", other.nodes[0].batches.Load()+other.nodes[1].batches.Load(), 3, 3)
		c.do("PING", "+PONG")
	})
}

func TestClusterClientGetsBusyAtOnceWithoutAStandIn(t *testing.T) {
	simulate(t, sharded, func(t *testing.T, r *rig) {
		r.beginOutage()
		r.dial(r.addr).takes("INCR k", "-BUSY no leader", 0, 5*ms)
		r.proxy.cfg.Port.(*testPort).refuses.Store(true)
		r.idle()
		r.dial(r.addr).takes("INCR k", "-BUSY no node", 0, 5*ms)
	})
}

func TestStandInIsProbedFirstAndGetsNoLargeBatch(t *testing.T) {
	simulate(t, sharded, func(t *testing.T, r *rig) {
		other := r.addShard()
		r.beginOutage()
		r.dial(r.addr).do("ECHO "+strings.Repeat("x", 20_000), "x")
		wantBetween(t, "large batches", other.nodes[0].batches.Load()+other.nodes[1].batches.Load(), 0, 0)
		other.idle()
		wantBetween(t, "probes", growth(&other.nodes[0].probes, func() { r.dial(r.addr).do("PING", "+PONG") }), 1, 4)
	})
}

func TestWaitingBatchFindsALateStandIn(t *testing.T) {
	simulate(t, sharded, func(t *testing.T, r *rig) {
		other := r.addShard()
		other.beginOutage()
		r.Down.Store(true)
		r.await("the outage is known", (*watch.View).InOutage)
		time.AfterFunc(130*ms, func() {
			other.Down.Store(false)
			other.proxy.nodes.Hurry()
		})
		r.dial(r.addr).takes("PING", "+PONG", 130*ms, 410*ms)
	})
}

func TestStandInsThatHangDoNotExtendTheTimeout(t *testing.T) {
	simulate(t, sharded, func(t *testing.T, r *rig) {
		r.addShard().fate.Store(new(func([]byte) fate {
			time.Sleep(patience)
			return requestLost
		}))
		r.idle()
		r.each((*rigNode).kill)
		r.dial(r.addr).takes("PING", "-BUSY", 0, 2510*ms)
	})
}

func TestStandInWithoutANewPasswordRefusesNoLogin(t *testing.T) {
	simulate(t, sharded, func(t *testing.T, r *rig) {
		setPassword := func(of *rig, password string) {
			of.each(func(n *rigNode) {
				n.service.Users.Replace([]resp.User{{Name: "default", Password: sha256.Sum256([]byte(password))}})
			})
		}
		setPassword(r, "new")
		setPassword(r.addShard(), "old")
		r.Down.Store(true)
		r.await("the outage is known", (*watch.View).InOutage)
		time.AfterFunc(time.Second, func() { r.Down.Store(false) })
		r.dial(r.addr).do("AUTH new", "+OK")
	})
}
