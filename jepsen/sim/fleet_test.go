//go:build fleet

package sim

import (
	"context"
	"flag"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"limitd/cluster"
	"limitd/internal/proxy/watch"
)

var fleetSize = flag.Int("proxies", 900, "how many TestFleet runs")

// fleet is proxies that each have one client, which calls every four seconds.
//
// Virtual time has no load, so each node has a model of one core, whose queue delays the proxies' requests.
// A handshake takes 1 ms of it with 2,000 proxies. A smaller fleet gets a slower core.
type fleet struct {
	w       *world
	request time.Duration // the cost of one; a handshake costs twenty times as much

	mu         sync.Mutex
	busyUntil  map[string]time.Time // by node
	handshakes map[nodeSecond]int
	failed     int
	lastFailed time.Time
	longest    time.Duration
}

type nodeSecond struct {
	node   string
	second int64
}

// queuedConn is a connection whose requests wait for the node's core.
type queuedConn struct {
	*conn
	f       *fleet
	node    string
	greeted bool
}

func (c *queuedConn) Write(b []byte) (int, error) {
	n, err := c.conn.Write(b)
	f := c.f
	f.mu.Lock()
	defer f.mu.Unlock()
	wait := max(0, time.Until(f.busyUntil[c.node])) + f.request
	if !c.greeted {
		c.greeted = true
		wait += 20 * f.request
		f.handshakes[nodeSecond{c.node, time.Now().Unix()}]++
	}
	f.busyUntil[c.node] = time.Now().Add(wait)
	c.delay(wait)
	return n, err
}

func (f *fleet) runProxy(ctx context.Context) {
	s := f.w.startProxyWith(sparseHost, false, slog.DiscardHandler, func(_ *sidecar, c *conn) watch.Socket {
		c.nic.n.mu.Lock()
		defer c.nic.n.mu.Unlock()
		return &queuedConn{conn: c, f: f, node: c.path.to.addr}
	})
	defer s.stop()
	time.Sleep(rand.N(4 * time.Second))
	reply := make([]byte, 512)
	for next := time.Tick(4 * time.Second); ctx.Err() == nil; <-next {
		c, sent := s.connect(), time.Now()
		c.Write([]byte("INCR k\r\n"))
		_, err := c.Read(reply)
		c.Close()
		f.mu.Lock()
		f.longest = max(f.longest, time.Since(sent))
		if err != nil || reply[0] != ':' {
			f.failed++
			f.lastFailed = time.Now()
		}
		f.mu.Unlock()
	}
}

// fleetPhase is a fault, and what it may cost. The handshakes are for each proxy.
type fleetPhase struct {
	name        string
	run         func(*fleet)
	recovery    time.Duration // after its end, until which calls may fail; 0: none may fail at all
	total, peak float64       // handshakes with all nodes, and with one node in one second
}

func (f *fleet) lasting(d time.Duration, undo func()) {
	time.Sleep(d)
	undo()
}

func (f *fleet) awaitLeader() {
	for deadline := time.Now().Add(patience); f.w.leader() == nil && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
	}
}

var fleetPhases = []fleetPhase{
	{name: "no fault", total: 0.4, peak: 0.05, run: func(*fleet) {}},
	{name: "a rolling restart", total: 7, peak: 0.42, run: func(f *fleet) {
		for _, m := range f.w.machines {
			m.up().stop()
			f.lasting(time.Second, m.start)
			time.Sleep(8 * time.Second)
		}
	}},
	{name: "a killed leader", total: 2.5, peak: 0.36, run: func(f *fleet) { f.lasting(6*time.Second, f.w.kill(false, f.w.leader())) }},
	{name: "a hung leader", total: 1.2, peak: 0.2, run: func(f *fleet) { f.lasting(6*time.Second, f.w.pause(f.w.leader())) }},
	{name: "the leader's packets dropped", total: 2.8, peak: 0.38, run: func(f *fleet) { f.lasting(15*time.Second, f.w.unplug(f.w.leader())) }},
	{name: "two restarts and a partition", total: 4.8, peak: 0.6, run: func(f *fleet) {
		leader := f.w.leader()
		for _, m := range f.w.machines {
			if m != leader {
				f.lasting(time.Second, f.w.kill(false, m))
				time.Sleep(4 * time.Second)
			}
		}
		f.lasting(10*time.Second, f.w.cut(func(from, to *machine) bool { return from == leader || to == leader }))
	}},
	{name: "a slow moment on all nodes", total: 1.2, peak: 0.35, run: func(f *fleet) {
		f.mu.Lock()
		defer f.mu.Unlock()
		for node := range f.busyUntil {
			f.busyUntil[node] = time.Now().Add(time.Second)
		}
	}},
	{name: "a lost quorum", recovery: findNode, total: 4.8, peak: 0.38, run: func(f *fleet) { f.lasting(15*time.Second, f.w.kill(false, f.w.machines[1:]...)) }},
	{name: "a majority's packets dropped", recovery: findNode, total: 5.3, peak: 0.38, run: func(f *fleet) { f.lasting(15*time.Second, f.w.unplug(f.w.machines[1:]...)) }},
	// Each node needs 4 s for the handshakes.
	{name: "all packets dropped", recovery: 6 * time.Second, total: 8, peak: 1, run: func(f *fleet) {
		f.lasting(15*time.Second, f.w.cutPaths(proxyPaths(false, f.w.machines...)))
	}},
}

// TestFleet counts the handshakes and the failed calls of many proxies, through one fault after another.
func TestFleet(t *testing.T) {
	size, dir := *fleetSize, t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w := emptyWorld(1, dir)
		w.dir = dir
		w.proxied = true
		w.settings = cluster.Config{Insecure: true, MinFreeDisk: 1, SilenceTimeout: 300 * time.Millisecond, Version: "sim"}
		w.build(3)
		for _, m := range w.machines {
			m.start()
		}
		ctx, stop := context.WithCancel(t.Context())
		w.running.Go(func() { w.net.watch(ctx.Done()) })
		f := &fleet{w: w, request: 100 * time.Millisecond / time.Duration(size), busyUntil: map[string]time.Time{}, handshakes: map[nodeSecond]int{}}
		f.awaitLeader()
		for range size {
			w.running.Go(func() { f.runProxy(ctx) })
			time.Sleep(30 * time.Second / time.Duration(size))
		}
		time.Sleep(30 * time.Second)
		for _, phase := range fleetPhases {
			f.play(t, phase, float64(size))
		}
		stop()
		w.close()
		w.running.Wait()
		time.Sleep(2 * time.Minute) // for the goroutines that end on a timer
		if w.failed() {
			t.Error(w.violations)
		}
	})
}

func (f *fleet) play(t *testing.T, phase fleetPhase, proxies float64) {
	f.mu.Lock()
	clear(f.handshakes)
	f.failed, f.longest = 0, 0
	f.mu.Unlock()
	phase.run(f)
	f.awaitLeader()
	ended := time.Now()
	time.Sleep(30 * time.Second)

	f.mu.Lock()
	defer f.mu.Unlock()
	var total, peak float64
	for _, n := range f.handshakes {
		total += float64(n) / proxies
		peak = max(peak, float64(n)/proxies)
	}
	recovery := max(0, f.lastFailed.Sub(ended))
	t.Logf("%-30s %5.2f handshakes a proxy, peak %.2f; longest call %4d ms; %d failed, the last %d ms after the fault",
		phase.name, total, peak, f.longest.Milliseconds(), f.failed, recovery.Milliseconds())
	if total > phase.total || peak > phase.peak {
		t.Errorf("%s: want at most %v handshakes a proxy, and a peak of %v", phase.name, phase.total, phase.peak)
	}
	if (f.failed > 0) != (phase.recovery > 0) || recovery > phase.recovery {
		t.Errorf("%s: calls must fail only in an outage, and for %s after it", phase.name, phase.recovery)
	}
}
