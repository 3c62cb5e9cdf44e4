// Package loadgen runs the callers of a test. What they send and check is up to the test.
package loadgen

import (
	"sync"
	"sync/atomic"
	"time"
)

// Group is a set of callers that stop together. The zero value is ready to use.
type Group struct {
	stopped atomic.Bool
	running sync.WaitGroup
}

// Loop makes the calls 0, 1, 2 and so on, each a pause after the end of the previous one. It makes at least one.
func (g *Group) Loop(pause time.Duration, call func(n int)) {
	g.running.Go(func() {
		for n := 0; n == 0 || !g.Stopped(); n++ {
			call(n)
			time.Sleep(pause)
		}
	})
}

// Every starts a call in each interval from first on, whether or not the earlier ones have returned.
// Latency counts from due, so that a stalled server cannot hide the calls that it has delayed.
func (g *Group) Every(interval time.Duration, first time.Time, call func(n int, due time.Time)) {
	g.Loop(0, func(n int) {
		due := first.Add(time.Duration(n) * interval)
		time.Sleep(time.Until(due))
		if !g.Stopped() {
			g.running.Go(func() { call(n, due) })
		}
	})
}

// Cancel ends the loops after their present calls. It does not wait, so a call may use it.
func (g *Group) Cancel() { g.stopped.Store(true) }

// Stopped reports whether Cancel or Stop was called.
func (g *Group) Stopped() bool { return g.stopped.Load() }

// Stop ends the loops, and waits for their calls. It may be repeated.
func (g *Group) Stop() {
	g.Cancel()
	g.running.Wait()
}
