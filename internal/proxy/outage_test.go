package proxy

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/client"
	"limitd/internal/proxy/link"
	"limitd/internal/testutil/nettest"
	"limitd/resp"
)

// A node answers a PING even while its disk hangs.
func TestOnlyADecisionIsProgress(t *testing.T) {
	r := newRig(t, nil)
	c := r.dial(r.addr)
	c.do("PING", "+PONG")
	c.do("INCR k", ":1")
	c.do("SELECT 0", "+OK")
	if n := r.proxy.decided.Load(); n != 1 {
		t.Errorf("%d batches count as decided, want 1", n)
	}
}

// One batch begins when the cluster stops deciding, and another when the proxy notices that.
func TestLateDetectionDoesNotProlongTheWait(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		noticed time.Duration
		first   delivery
		decided uint64
		want    time.Duration // when the second stops waiting
	}{
		"a killed leader":      {noticed: 300 * ms, want: 2400 * ms},
		"hanging disks":        {noticed: 1700 * ms, want: 2700 * ms},
		"a slow leader":        {noticed: 1700 * ms, decided: 1, want: 3800 * ms},
		"a command that waits": {noticed: 1700 * ms, first: delivery{mayWait: true}, want: 3800 * ms},
		"a frozen proxy":       {noticed: 1700 * ms, first: delivery{frozenBefore: -resendWithin}, want: 3800 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			time.Sleep(c.noticed)
			p := &Proxy{cfg: DefaultConfig(), nodes: idleNodes()}
			p.decided.Store(c.decided)
			ctx, stop := context.WithCancel(t.Context())
			go p.nodes.keepPulse(ctx)

			c.first.deadline = began.Add(p.cfg.Timeout)
			go (&session{p: p}).awaitLeader(&c.first, time.Now())
			(&session{p: p}).awaitLeader(&delivery{deadline: time.Now().Add(p.cfg.Timeout)}, time.Now())
			if got := time.Since(began); got != c.want {
				t.Errorf("%s: it waited until %v, want %v", name, got, c.want)
			}
			stop()
			time.Sleep(shortestFreeze)
		})
	}
}

func TestSurvivorAnswersInAnOutage(t *testing.T) {
	joined := link.Status{Process: "p", History: production}
	kinds := map[rune]*node{'e': {status: link.Status{Process: "p"}}, 'r': {status: joined}, 's': {status: joined, wasLed: true}}
	// The nodes are empty, have restarted or have survived.
	for up, want := range map[string]string{"ese": "s", "rse": "s", "srs": "ss", "eer": "r", "ee": "ee"} {
		var v view
		for _, kind := range up {
			kinds[kind].key = string(kind)
			kinds[kind].via.Store(new(address))
			v.add(kinds[kind], nil)
		}
		got := ""
		for _, p := range v.candidates() {
			got += p.key
		}
		if got != want {
			t.Errorf("of %q, %q get the calls, want %q", up, got, want)
		}
	}
}

func TestQuietProxyLearnsTheAgeOfAnOutage(t *testing.T) {
	r := newRig(t, func(cfg *Config, _ *resp.Config) {
		cfg.quiet = time.Hour
		var dead []client.Target
		for range 3 {
			dead = append(dead, client.Target{Host: nettest.Start(t, func(c net.Conn) { c.Close() })})
		}
		live := cfg.Targets
		cfg.Targets = func() ([]client.Target, error) {
			targets, err := live()
			return slices.Concat(targets, dead), err
		}
	})
	r.DownFor.Store(int64(time.Hour))
	r.Down.Store(true)
	r.dial(r.addr).do("INCR k", "-CLUSTERDOWN")
	if lasted := time.Since(r.proxy.nodes.view().outage); lasted < time.Hour {
		t.Errorf("the proxy takes the outage to have lasted %v", lasted)
	}
}

func TestNodeThatMayBeCutOffDoesNotDateTheOutage(t *testing.T) {
	survivor := func(lasted time.Duration) *address {
		return &address{last: &node{status: link.Status{Gauges: link.Gauges{Outage: lasted}}}}
	}
	kinds := map[rune]*address{
		'H': survivor(time.Hour), 'S': survivor(time.Second), 'L': {last: &node{status: link.Status{Role: link.Leader}}},
		'r': {err: io.EOF}, 'b': {last: &node{err: io.EOF}}, // refused and broken
		'1': {err: os.ErrDeadlineExceeded, dial: dialRecord{tries: 1}}, '2': {err: os.ErrDeadlineExceeded, dial: dialRecord{tries: 2}},
		'u': {err: errNotProbed}, 'm': {last: &node{err: errSilent}}, // untried and mute
	}
	for addresses, want := range map[string]time.Duration{"Hrb": time.Hour, "HSrrr": time.Second, "H22": time.Hour, "H12": 0, "H": 0, "HSr": 0, "Hru": 0, "Hrm": 0, "HLrrr": 0, "rrr": 0} {
		ns := idleNodes()
		for i, kind := range addresses {
			a := kinds[kind]
			ns.addresses[fmt.Sprint(i)] = a
			if a.works() {
				a.last.via.Store(a)
				ns.view().add(a.last, nil)
			}
		}
		if got := ns.reportedOutage(ns.view()); got != want {
			t.Errorf("%s: got %v, want %v", addresses, got, want)
		}
	}
}
