package proxy

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"limitd/internal/client"
	"limitd/internal/proxy/link"
	"limitd/internal/testutil/nettest"
)

var (
	production = link.History{Cluster: "production", Generation: 1}
	recovered  = link.History{Cluster: "production", Generation: 2}
	restored   = link.History{Cluster: "restored", Generation: 1}
	staging    = link.History{Cluster: "a-staging", Generation: 5}
)

// surveyOf reads a letter for each listed address: p, c (recovered), r or s, in upper case if the node
// knows a leader; - if it is down; ? if it is untried; O for a node of 0.6.0. Nodes after a | are not listed.
func surveyOf(text string) (s survey) {
	listed, _, _ := strings.Cut(text, "|")
	s.listed, s.untried = len(listed), strings.Count(listed, "?")
	s.unknown = strings.Count(listed, "O")
	for i, letter := range strings.ToLower(text) {
		h, ok := map[rune]link.History{'p': production, 'c': recovered, 'r': restored, 's': staging}[letter]
		if !ok {
			continue
		}
		x := s.findOrAdd(h)
		x.led = x.led || rune(text[i]) != letter
		if i < len(listed) {
			x.listed++
		}
		if h == restored {
			x.source = production.Cluster
		}
	}
	return s
}

func TestChoiceOfHistory(t *testing.T) {
	const never = -1
	for _, tc := range []struct {
		name    string
		surveys string // one for each second; the last one stays
		want    link.History
		second  int // from which it is served
	}{
		{"a majority decides at once", "PP-", production, 0},
		{"a recovery beside its cut-off ancestor", "PPC", production, never},
		{"a restore beside the remains of its source", "ppR", production, never},
		{"a rehearsal at a reused address", "PPR", restored, never},
		{"also if it answers first", "R??? R??? RPPP", production, 2},
		{"a restore of a recovery", "PPPccR", restored, 0},
		{"the ancestor answers first", "PP? PPC", production, never},
		{"or long before", "PP? PP? PP- PPC", recovered, 3},
		{"or last", "??C ??C PPC", production, never},
		{"or after a stranger", "S???? S???? SPPPC", production, never},
		{"the successor has an election, or misses a probe", "PPC PPc PP- PPC", production, never},
		{"the successor is given up", "PPC PP-", production, 31},
		{"the successor is not listed", "PPP|R", restored, never},
		{"a stranger answers first", "S?? SPP", production, 1},
		{"the others never answer", "P??", production, 1},
		{"a stranger at a reused address", "PPP PPS", staging, never},
		{"or at two", "PPP PSS", staging, never},
		{"a wrong guess at the start", "S?? S?? SPP", production, 2},
		{"a stranger without a leader", "sP- sPP", production, 1},
		{"a start without a quorum", "p-S", staging, never},
		{"in which the stranger answers first", "??S ??S ppS", production, 2},
		{"a start beside the remains of a recovery", "p-C", recovered, 0},
		{"or before they return", "--R ppR", production, never},
		{"a stranger is upgraded first", "OOS O-S OPS -PS PPS", staging, never},
		{"also without a quorum", "PPP p-S", staging, never},
		{"or without any node", "PPP --S", staging, never},
		{"a wrong guess, and a dead address", "---S PP-S", production, 1},
		{"the name moves to a restore and a stranger", "PPP RS-|PPP", restored, 31},
		{"a guess whose nodes answer last after a freeze", "PPP--SS P????SS PPP--SS", staging, never},
		{"a recovery", "PPP p-C", recovered, 4},
		{"a restore", "PPP --R", restored, 4},
		{"a restore beside a cluster that works", "PPP PPR", restored, never},
		{"or that has short elections", "PPP ppR ppR PPR ppR ppR PPR", restored, never},
		{"a restore without a leader", "PPP rrr", restored, never},
		{"a restore that is not listed", "PPP ---|R", restored, never},
		{"an earlier generation", "CCC cPP", production, never},
		{"the name moves", "PPP RRR|PPP", restored, 11},
		{"and flaps", "PPP RRR|P RRR|P RRP RRR|P", restored, 14},
		{"and has two dead addresses", "PPP R--|PPP", restored, 31},
		{"and has a dead address", "PPP RR-|PPP", restored, 31},
	} {
		var c chooser
		surveys, got := strings.Fields(tc.surveys), never
		for second := 0; second < 100 && got == never; second++ {
			c.observe(time.Unix(int64(second), 0), surveyOf(surveys[min(second, len(surveys)-1)]), 3*time.Second)
			if c.served == tc.want {
				got = second
			}
		}
		if got != tc.second {
			t.Errorf("%s: %v is served from second %d, want %d", tc.name, tc.want, got, tc.second)
		}
	}
}

func TestProxyReturnsFromAStrangerButNotFromARecovery(t *testing.T) {
	for surveys, want := range map[string]link.History{"--S --S PPS": production, "--S OOS OOS": {}, "PPP --C --C PPC PPC": recovered} {
		var c chooser
		for minute, text := range strings.Fields(surveys) {
			c.observe(time.Unix(int64(60*minute), 0), surveyOf(text), time.Second)
		}
		if c.served != want {
			t.Errorf("after %s, %v is served", surveys, c.served)
		}
	}
}

func TestMajorityWaitsOnlyBriefly(t *testing.T) {
	var c chooser
	for _, at := range []time.Duration{0, majorityWaits} {
		c.observe(time.Unix(0, 0).Add(at), surveyOf("PP?"), time.Second)
	}
	if c.served != production {
		t.Errorf("%v is served", c.served)
	}
}

func TestOldNodesCountDuringAnElection(t *testing.T) {
	old := &node{status: link.Status{Role: link.Leaderless}}
	ns := nodes{byKey: map[string]*node{"a": old}, addresses: map[string]*address{"a": {listed: true, last: old}}}
	if got := ns.survey().unknown; got != 1 {
		t.Errorf("%d addresses count as those of old nodes", got)
	}
}

// The first node stays up. The reload also shows that new targets, which carry the certificates, take effect.
func TestProxyFollowsItsListToAnotherCluster(t *testing.T) {
	r := newRig(t, nil)
	r.stop()
	var listed atomic.Int32
	cfg := r.proxy.cfg
	cfg.Targets = func() ([]client.Target, error) {
		return []client.Target{{Host: r.nodes[0].addr}, {Host: r.nodes[1].addr}}[listed.Load():], nil
	}
	r.nodes[0].history.Store(&production)
	r.nodes[1].history.Store(&production)
	r.startProxy(cfg)
	r.await("the history is chosen", func(v *view) bool { return v.history == production })
	c, subscriber := r.dial(r.addr), r.dial(r.addr)
	c.do("INCR k", ":1")
	subscriber.do("SUBSCRIBE news", "* subscribe")

	r.nodes[1].history.Store(&restored)
	listed.Store(1)
	r.proxy.Reload()
	r.eventually("the proxy counts down", func() bool {
		ns := r.proxy.nodes
		ns.mu.Lock()
		defer ns.mu.Unlock()
		began := &ns.history.replaced.began
		if !began.IsZero() {
			*began = began.Add(-replacedAfter)
		}
		return !began.IsZero()
	})
	r.await("the old cluster is forgotten", func(v *view) bool { return v.history == restored && v.histories == 1 })
	before := r.nodes[0].batches.Load()
	c.do("INCR k", ":2")
	subscriber.expect("EOF")
	if r.nodes[0].batches.Load() > before {
		t.Error("the old cluster got the batch")
	}
}

// rigWithStranger returns a rig whose second node has come to lead another history, with a higher term.
func rigWithStranger(t *testing.T) *rig {
	r := newRig(t, nil)
	r.nodes[0].history.Store(&production)
	r.await("the history is chosen", func(v *view) bool { return v.history == production })
	r.nodes[1].history.Store(&staging)
	r.nodes[1].term.Store(99)
	r.nodes[1].role.Store("leader")
	r.await("both are seen", func(v *view) bool { return v.histories == 2 })
	return r
}

func TestAnotherClusterGetsNoBatch(t *testing.T) {
	r := rigWithStranger(t)
	r.lose(replyLost, "INCR")
	r.dial(r.addr).do("INCR k", ":1")
	if n := r.nodes[1].batches.Load(); n > 0 {
		t.Errorf("it got %d", n)
	}
}

func TestBatchInDoubtStaysInItsHistory(t *testing.T) {
	r := rigWithStranger(t)
	r.fate.Store(new(func([]byte) fate {
		r.fate.Store(nil)
		ns := r.proxy.nodes
		ns.mu.Lock()
		defer ns.mu.Unlock()
		ns.history.served = staging
		ns.publish()
		return requestLost
	}))
	r.dial(r.addr).do("INCR k", "-INDOUBT")
	r.dial(r.addr).do("INCR k", ":1")
}

func TestOneAddressLeadsToTwoNodes(t *testing.T) {
	t.Parallel()
	r := newSilenceRig(t, nil)
	var turn atomic.Int64
	balancer := nettest.Start(t, func(from net.Conn) { r.nodes[turn.Add(1)%2].relay(from) })
	r.stop()
	cfg := r.proxy.cfg
	cfg.Targets = func() ([]client.Target, error) { return []client.Target{{Host: balancer}}, nil }
	r.startProxy(cfg)
	r.awaitWarm()

	c := r.dial(r.addr)
	c.do("INCR k", ":1")
	r.nodes[0].silent.Store(true)
	c.do("INCR k", ":2")
	r.await("only the silent node is down", func(v *view) bool { return v.leader == nil && len(v.led) == 1 })
	before := r.nodes[0].batches.Load()
	for range 10 {
		c.do("PING", "+PONG")
	}
	if n := r.nodes[0].batches.Load() - before; n > 0 {
		t.Errorf("the silent node got %d further batches", n)
	}

	// Whichever node the address has led to last, both clusters are reported.
	r.nodes[1].history.Store(&production)
	r.nodes[0].silent.Store(false)
	r.await("both are up", func(v *view) bool { return len(v.led) == 2 })
	r.nodes[0].history.Store(&staging)
	r.await("both clusters are seen", func(v *view) bool { return v.histories == 2 && v.history.Known() })
	ns := r.proxy.nodes
	ns.mu.Lock()
	defer ns.mu.Unlock()
	for _, n := range ns.byKey {
		n.via.Load().last = n
		ns.forgetNodes()
	}
	if len(ns.byKey) != 2 {
		t.Error("the other cluster was forgotten")
	}
}
