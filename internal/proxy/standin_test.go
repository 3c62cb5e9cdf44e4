package proxy

import (
	"sync/atomic"
	"testing"

	"limitd/internal/proxy/link"
	"limitd/resp"
)

// testPort is the port of shard 0, without a map.
type testPort struct{ other atomic.Pointer[Proxy] }

func (*testPort) Self() link.Proxy {
	return link.Proxy{Front: func() string { return "127.0.0.1:6380" }}
}
func (*testPort) Shard() int                                    { return 0 }
func (*testPort) Note(link.Traits)                              {}
func (*testPort) Cluster() link.History                         { return link.History{} }
func (*testPort) Admit(string, link.Status, link.History) error { return nil }
func (p *testPort) All() []*Proxy                               { return []*Proxy{p.other.Load()} }

func sharded(cfg *Config, _ *resp.Config) {
	cfg.Port = new(testPort)
	cfg.Sharded = true
}

// addShard starts another rig, whose nodes can stand in.
func (r *rig) addShard() *rig {
	other := newRig(r.t, sharded)
	r.proxy.cfg.Port.(*testPort).other.Store(other.proxy)
	return other
}

func TestClusterClientsCallFollowsAProbe(t *testing.T) {
	simulate(t, sharded, func(t *testing.T, r *rig) {
		r.idle()
		r.nodes[0].term.Store(7) // as a new shard map would
		r.dial(r.addr).takes("PING", "+PONG", 0, 5*ms)
		wantBetween(t, "the term in the view", r.proxy.nodes.View().Leader.Status.Term, 7, 7)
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
		r.addShard()
		r.idle()
		r.each((*rigNode).kill)
		c := r.dial(r.addr)
		c.takes("PING", "+PONG", 0, 200*ms)
		c.takes("INCR k", "-BUSY", waitsFor-200*ms, waitsFor+10*ms)
		c.do("PING", "+PONG")
	})
}
