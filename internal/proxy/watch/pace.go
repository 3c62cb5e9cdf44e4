package watch

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/proxy/timers"
)

// stamp is the time of an event, for concurrent use. The zero value is never.
type stamp struct{ at atomic.Int64 }

// never is the age of a stamp that is not set.
const never time.Duration = math.MaxInt64

var stampEpoch = time.Now()

func (s *stamp) set()   { s.at.Store(int64(time.Since(stampEpoch))) }
func (s *stamp) clear() { s.at.Store(0) }

func (s *stamp) age() time.Duration {
	if at := s.at.Load(); at != 0 {
		return time.Since(stampEpoch) - time.Duration(at)
	}
	return never
}

// Hurry asks for one sweep.
func (w *Watcher) Hurry() { w.sweepNow.send() }

// HurryForCall is Hurry for a call that is kept waiting.
func (w *Watcher) HurryForCall() {
	if !w.isStale() { // which only refresh may end
		w.called.set()
	}
	w.Hurry()
}

// watched reports whether calls have kept the view fresh.
func (w *Watcher) watched() bool { return w.called.age() < timers.Fresh }

func (w *Watcher) isStale() bool { return w.View().outage.state(time.Now(), w.watched()) == stale }

// keepSweeping makes the sweeps until ctx ends.
func (w *Watcher) keepSweeping(ctx context.Context) {
	for ctx.Err() == nil {
		began := time.Now()
		select {
		case <-ctx.Done():
		case <-time.After(w.sweep()):
		case <-w.sweepNow:
			osutil.Sleep(ctx, timers.HurriedSweeps-time.Since(began))
		}
	}
}

// sweep wakes the goroutines that probe, dial and resolve. It returns the longest time until the next sweep.
func (w *Watcher) sweep() time.Duration {
	w.lock()
	defer w.mu.Unlock()
	w.planRecheck()
	w.resolveNow.send()
	for _, n := range w.nodes {
		n.wake.send()
	}
	for _, a := range w.addresses {
		a.wake.send()
		a.dial.leaderless++
		if w.View().Leader != nil {
			a.dial.leaderless = 0
		}
	}
	switch {
	case w.cfg.Watchful:
		return timers.HurriedSweeps
	case w.history.leaving: // so that all proxies move at about the same time, after many samples
		return timers.PatientSweeps
	case time.Now().Before(w.View().ElectingUntil()): // two elections must not pass for one long outage
		return min(w.cfg.Timeout/3, timers.QuietSweeps)
	}
	return timers.QuietSweeps*4/5 + rand.N(timers.QuietSweeps*2/5) // proxies that have started together drift apart
}

// BeforeBatch must precede each batch. The view may be seconds old, which normally costs a hop or a
// resend at worst. The batch first waits for a fresh one if it could cost an error: an outage may be over, or
// the reply may name a shard whose port the proxy has yet to open.
func (w *Watcher) BeforeBatch() {
	if w.port != nil || w.isStale() {
		w.refresh()
	} else if w.View().Leader == nil {
		w.HurryForCall()
	}
}

// refresh asks for a sweep. It waits for the result, unless other calls have kept the view fresh.
func (w *Watcher) refresh() {
	w.refreshing <- struct{}{}
	defer func() { <-w.refreshing }()
	defer w.called.set()
	w.Hurry()
	if w.watched() {
		return
	}
	start := w.Mark(time.Now())
	began := func() time.Time { return start.at.Add(w.FrozenSince(start)) }
	for pause := time.Millisecond; !w.sweptSince(began().Add(-timers.HurriedSweeps)); pause = min(pause*3/2, timers.LongestRetry) {
		v, patience := w.View(), timers.Refresh
		if v.InOutage() && v.NodesUp > 0 {
			patience = timers.BriefRefresh
		}
		left := min(patience, w.cfg.Timeout/4) - time.Since(began())
		if left <= 0 {
			return
		}
		v.AwaitChange(min(pause, left))
	}
}

// sweptSince reports whether a node has confirmed a leader since a time, or else all addresses have been tried.
func (w *Watcher) sweptSince(t time.Time) bool {
	w.lock()
	defer w.mu.Unlock()
	if best := w.View().BestInformed(); best != nil {
		return best.probed.After(t)
	}
	for _, a := range w.addresses {
		heard := (a.last.answers() || a.last.is(refused)) && a.last.probed.After(t)
		failed := (a.err != nil || a.last.is(broken)) && !w.dialIsDue(a)
		if !heard && !failed {
			return false
		}
	}
	return w.resolved.After(t.Add(-timers.ResolveSoon))
}

// idlePatience returns how long the first call after a pause waits before it takes a node for late. That grows
// with the fleet, because the probes of many proxies that seldom call would cost more than all their calls.
func (w *Watcher) idlePatience() time.Duration {
	w.lock()
	defer w.mu.Unlock()
	return min(timers.Overdue+w.spread(2*timers.Overdue, 1), timers.PatientSweeps)
}

// Alarm asks for sweeps while a session waits.
type Alarm struct {
	w     *Watcher
	look  func()
	mu    sync.Mutex
	timer *time.Timer
	due   time.Time     // of the first ring; an earlier one is left from before Stop
	quiet time.Duration // from the next ring to the first that asks for a sweep
	every time.Duration // 0: stopped
}

// NewAlarm returns one that is stopped. It calls look at each ring.
func (w *Watcher) NewAlarm(look func()) *Alarm { return &Alarm{w: w, look: look} }

// StartForBatch starts the alarm of a new batch. Its first ring comes after timers.FirstLook, without a sweep.
func (a *Alarm) StartForBatch(now time.Time) {
	late := timers.Overdue
	if a.w.batch.age() >= timers.PingAfter {
		late = a.w.idlePatience()
	}
	a.start(now, timers.FirstLook, late-timers.FirstLook, max(late, timers.HurriedSweeps))
	a.w.batch.set()
}

// Start sets the time until the first sweep, and between the further ones.
func (a *Alarm) Start(after, every time.Duration) { a.start(time.Now(), after, 0, every) }

func (a *Alarm) start(now time.Time, after, quiet, every time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.due = now.Add(after)
	a.quiet = quiet
	a.every = every
	if a.timer == nil {
		a.timer = time.AfterFunc(after, a.ring)
	} else {
		a.timer.Reset(after)
	}
}

func (a *Alarm) ring() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.every == 0 || time.Now().Before(a.due) {
		return
	}
	a.look()
	if a.quiet == 0 {
		a.w.HurryForCall()
	}
	a.timer.Reset(cmp.Or(a.quiet, a.every))
	a.quiet = 0
}

// Stop ends what Start has begun.
func (a *Alarm) Stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.every = 0
	a.timer.Stop()
}
