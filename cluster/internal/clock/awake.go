package clock

import (
	"context"
	"math"
	"sync/atomic"
	"time"
)

// Awake measures how long this process has been running, without the pauses in which it was stopped
// or its machine was suspended. Watchdogs and timeouts use it. By the boot clock they would all expire
// at the end of a pause, before the work that they wait for has had a chance to run.
//
// A goroutine ticks several times in each heartbeat timeout. A gap between two ticks of more than half
// that timeout is a pause, and counts as only that half.
//
// Awake also reports recent pauses, because a message that is read after one may be of any age.
type Awake struct {
	clock        Clock
	TickInterval time.Duration
	maxGap       int64 // ns; a longer gap between two ticks is a pause

	elapsed  atomic.Int64 // the running time, in ns
	lastTick atomic.Int64 // on the boot clock
	resumed  atomic.Int64 // when the last pause ended, on the boot clock
}

// MaxTickInterval is the longest interval between two ticks.
const MaxTickInterval = 100 * time.Millisecond

// NewAwake returns an Awake that treats half a heartbeat timeout without a tick as a pause.
func NewAwake(c Clock, heartbeat time.Duration) *Awake {
	a := &Awake{clock: c, TickInterval: min(MaxTickInterval, heartbeat/10), maxGap: int64(heartbeat / 2)}
	a.lastTick.Store(c.Boot())
	a.resumed.Store(math.MinInt64)
	return a
}

// Run ticks until stop is closed.
func (a *Awake) Run(stop <-chan struct{}) {
	t := time.NewTicker(a.TickInterval)
	defer t.Stop()
	for {
		select {
		case <-stop:
			return
		case <-t.C:
			a.tick()
		}
	}
}

// tick adds the time since the last tick. Only one goroutine may call it.
func (a *Awake) tick() {
	now := a.clock.Boot()
	gap := now - a.lastTick.Load()
	if gap > a.maxGap {
		a.resumed.Store(now)
	}
	a.Advance(time.Duration(min(gap, a.maxGap)))
	a.lastTick.Store(now) // last, so that a reader who sees this tick also sees the pause
}

// Elapsed returns the running time in nanoseconds.
func (a *Awake) Elapsed() int64 { return a.elapsed.Load() }

// Advance adds d to the running time.
func (a *Awake) Advance(d time.Duration) { a.elapsed.Add(int64(d)) }

// PausedWithin reports whether a pause has ended in the window of ns before the boot time now.
// That includes a pause that no tick has noticed yet.
func (a *Awake) PausedWithin(now, window int64) bool {
	return now-a.lastTick.Load() > a.maxGap || a.resumed.Load() > now-window
}

// Timeout returns a context that ends after d of running time.
func (a *Awake) Timeout(d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	end := a.elapsed.Load() + int64(d)
	go func() {
		t := time.NewTicker(a.TickInterval)
		defer t.Stop()
		for a.elapsed.Load() < end {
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

// Unchanged measures for how much running time a value has stayed the same.
type Unchanged[T comparable] struct {
	Value T
	Since int64 // [Awake.Elapsed] when Value was first observed
}

// Observe records the value at the running time elapsed, and returns how long it has been unchanged.
func (u *Unchanged[T]) Observe(value T, elapsed int64) time.Duration {
	if value != u.Value {
		u.Value = value
		u.Since = elapsed
	}
	return time.Duration(elapsed - u.Since)
}
