package clock

import (
	"context"
	"math"
	"sync/atomic"
	"time"
)

// Awake is for how long this process has run, by its own steps. A stretch in
// which nothing ran here, because the machine slept or the process was stopped,
// is one step of half a heartbeat timeout, however long it was on the boot clock.
// What a watchdog gives so much time is given it in this time: when a process goes
// on after a pause, nothing has had a chance to happen yet.
//
// It also tells of the pause itself: what arrived meanwhile lay in the kernel for
// an unknown time.
type Awake struct {
	clock Clock
	Every time.Duration // between two steps
	pause int64         // ns: a longer time without a step is a pause, and counts as so much

	ran     atomic.Int64 // ns
	stepped atomic.Int64 // boot clock of the newest step
	resumed atomic.Int64 // boot clock of the end of the newest pause
}

// StepEvery is the longest interval between two steps.
const StepEvery = 100 * time.Millisecond

// NewAwake returns an Awake that treats half a heartbeat timeout without a step as a pause.
func NewAwake(c Clock, heartbeat time.Duration) *Awake {
	a := &Awake{clock: c, Every: min(StepEvery, heartbeat/10), pause: int64(heartbeat / 2)}
	a.stepped.Store(c.Boot())
	a.resumed.Store(math.MinInt64)
	return a
}

// Run steps until stop.
func (a *Awake) Run(stop <-chan struct{}) {
	t := time.NewTicker(a.Every)
	defer t.Stop()
	for {
		select {
		case <-stop:
			return
		case <-t.C:
			a.step()
		}
	}
}

// step is one step; one goroutine takes them.
func (a *Awake) step() {
	now := a.clock.Boot()
	since := now - a.stepped.Load()
	if since > a.pause {
		a.resumed.Store(now)
	}
	a.Advance(time.Duration(min(since, a.pause)))
	a.stepped.Store(now) // last: who finds a new step finds the pause before it
}

// Ran returns the running time in nanoseconds.
func (a *Awake) Ran() int64 { return a.ran.Load() }

// Advance adds d to the running time.
func (a *Awake) Advance(d time.Duration) { a.ran.Add(int64(d)) }

// Paused says whether a pause of this process ended less than so much (ns) before
// boot, or has ended and no step has noticed yet.
func (a *Awake) Paused(boot, within int64) bool {
	return boot-a.stepped.Load() > a.pause || a.resumed.Load() > boot-within
}

// Timeout is a context that ends when this process has run for so long.
func (a *Awake) Timeout(d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	end := a.ran.Load() + int64(d)
	go func() {
		t := time.NewTicker(a.Every)
		defer t.Stop()
		for a.ran.Load() < end {
			select {
			case <-ctx.Done():
				return
			case <-t.C:
			}
		}
		cancel()
	}()
	return ctx, cancel
}

// Lasting tells for how long a thing has been what it is, in time in which this
// process ran.
type Lasting[T comparable] struct {
	Value T
	Since int64
}

// Observe takes down what the thing is now, and how long this process has run.
func (l *Lasting[T]) Observe(is T, ran int64) time.Duration {
	if is != l.Value {
		l.Value, l.Since = is, ran
	}
	return time.Duration(ran - l.Since)
}
