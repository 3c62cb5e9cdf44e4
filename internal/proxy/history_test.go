package proxy

import (
	"net"
	"strings"
	"testing"
	"time"

	"limitd/internal/client"
	"limitd/internal/proxy/link"
)

var (
	production = link.History{Cluster: "production", Generation: 1}
	recovered  = link.History{Cluster: "production", Generation: 2}
	restored   = link.History{Cluster: "restored", Generation: 1}
	staging    = link.History{Cluster: "a-staging", Generation: 5}
)

// surveyOf reads a letter for each listed address: p, c (recovered), r or s, in upper case if the node
// knows a leader; - if it is down; ? if it is untried. Nodes after a | are not listed.
func surveyOf(text string) (s survey) {
	listed, _, _ := strings.Cut(text, "|")
	s.listed, s.untried = len(listed), strings.Count(listed, "?")
	for i, letter := range strings.ToLower(text) {
		h, ok := map[rune]link.History{'p': production, 'c': recovered, 'r': restored, 's': staging}[letter]
		if !ok {
			continue
		}
		x := s.of(h)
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
		{"a majority decides at once", "PP?", production, 0},
		{"a stranger answers first", "S?? SPP", production, 1},
		{"the others never answer", "P??", production, 1},
		{"a stranger at a reused address", "PPP PPS", staging, never},
		{"also without a quorum", "PPP p-S", staging, never},
		{"a recovery", "PPP p-C", recovered, 4},
		{"a restore", "PPP --R", restored, 4},
		{"a restore beside a cluster that works", "PPP PPR", restored, never},
		{"or that has short elections", "PPP ppR ppR PPR ppR ppR PPR", restored, never},
		{"a restore without a leader", "PPP rrr", restored, never},
		{"a restore that is not listed", "PPP ---|R", restored, never},
		{"an earlier generation", "CCC cPP", production, never},
		{"the name moves", "PPP RRR|PPP", restored, 11},
		{"and flaps", "PPP RRR|P RRR|P RRP RRR|P", restored, 14},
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
	r := newRig(t, nil)
	balancer := listen(t)
	go func() {
		for i := 1; ; i++ {
			from, err := balancer.Accept()
			if err != nil {
				return
			}
			go r.nodes[i%2].relay(from.(*net.TCPConn))
		}
	}()
	r.stop()
	cfg := r.proxy.cfg
	cfg.Targets = func() ([]client.Target, error) { return []client.Target{{Host: balancer.Addr().String()}}, nil }
	r.startProxy(cfg)
	r.awaitWarm()

	c := r.dial(r.addr)
	c.do("INCR k", ":1")
	r.nodes[0].silent.Store(true)
	c.do("INCR k", ":2") // within the test's patience only if the proxy knows whose connection is silent
	before := r.nodes[0].batches.Load()
	for range 10 {
		c.do("PING", "+PONG")
	}
	if n := r.nodes[0].batches.Load() - before; n > 0 {
		t.Errorf("the silent node got %d further batches", n)
	}
}
