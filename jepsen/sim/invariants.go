package sim

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"limitd/jepsen/invariant"
)

// startInvariants runs the proxies and the workloads of package invariant. finish stops and judges them.
func (w *world) startInvariants() (finish func()) {
	begun := time.Now()
	clients := &invariant.Clients{Seed: w.seed, Pause: 8 * time.Second, Now: func() int64 { return int64(time.Since(begun)) }}
	clients.Dial = func(rng *rand.Rand) (net.Conn, error) { return w.dial(rng, false) }
	clients.Async = func(rng *rand.Rand) (net.Conn, error) { return w.dial(rng, true) }
	busy, async := w.startProxy(busyHost, false), w.startProxy(asyncHost, true)
	clients.Proxy = func(*rand.Rand) (net.Conn, error) { return &momentConn{Conn: busy.connect(), w: w}, nil }
	clients.AsyncProxy = func(*rand.Rand) (net.Conn, error) { return &momentConn{Conn: async.connect(), w: w, async: true}, nil }
	finishCallers := w.startCallers(busy)
	clients.Sessions, clients.Spread = 3, 800*time.Millisecond
	w.faults = slices.Concat(w.faults, w.momentFaults(), proxyFaults)
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { clients.Run(ctx) })
	return func() {
		defer busy.stop()
		defer async.stop()
		stop()
		running.Wait()
		finishCallers()
		ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
		defer cancel()
		if err := clients.Finish(ctx); err != nil {
			w.fail("%v", err)
		}
		for _, c := range invariant.Checkers {
			r := c.Check(clients.Ops)
			if w.count("checked by "+c.Name, int(r.Checked)); len(r.Violations) > 0 {
				w.fail("%s: %s", c.Name, r.Violations[0])
			}
		}
	}
}
