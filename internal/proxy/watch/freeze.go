package watch

import (
	"context"
	"time"

	"limitd/internal/proxy/timers"
)

// pulse records that the process was running. It is not modified.
type pulse struct {
	at         time.Time
	frozen     time.Duration // in all until then
	frozeAfter time.Time     // the last pulse before the latest freeze
}

// next returns a later pulse, without a freeze between them.
func (p *pulse) next(now time.Time) *pulse { return &pulse{now, p.frozen, p.frozeAfter} }

// gap returns the time since the pulse. If the whole machine was suspended, only the wall clock shows it.
func (p *pulse) gap(now time.Time) time.Duration {
	return max(now.Sub(p.at), time.Duration(now.UnixNano()-p.at.UnixNano()))
}

// keepPulse records pulses until ctx ends.
func (w *Watcher) keepPulse(ctx context.Context) {
	for ctx.Err() == nil {
		w.Beat()
		time.Sleep(timers.ShortestFreeze / 2)
	}
}

// Beat records a pulse, and publishes a view if it ends a freeze.
func (w *Watcher) Beat() {
	w.lock()
	defer w.mu.Unlock()
	last, now := w.pulse.Load(), time.Now()
	if last.gap(now) >= timers.ShortestFreeze {
		w.publish()
	} else {
		w.pulse.Store(last.next(now))
	}
}

// lastPulse returns a pulse that includes all freezes so far. It makes sure that the view is not from before the
// last one, because a session may be the first to run after it.
func (w *Watcher) lastPulse() *pulse {
	if w.pulse.Load().gap(time.Now()) >= timers.ShortestFreeze {
		w.Beat()
	}
	return w.pulse.Load()
}

// Mark is a moment at which the process was running.
type Mark struct {
	at     time.Time
	frozen time.Duration // in all until then
}

// Mark returns the mark of the current time, which the caller has just read.
func (w *Watcher) Mark(now time.Time) Mark { return Mark{now, w.lastPulse().frozen} }

// FrozenSince returns the length of the freezes after a mark.
func (w *Watcher) FrozenSince(m Mark) time.Duration {
	p := w.lastPulse()
	if p.frozen == m.frozen {
		return 0
	}
	// A freeze is counted from the pulse before it, which may be older than the mark.
	return p.frozen - m.frozen - max(0, m.at.Sub(p.frozeAfter))
}

// thaw returns the next pulse, and the freeze that it ends, if any. After a long one, the proxy looks for the nodes as
// it does at its start, but keeps its history. It needs w.mu.
func (w *Watcher) thaw() (_ *pulse, freeze time.Duration) {
	last, now := w.pulse.Load(), time.Now()
	gap := last.gap(now)
	if gap < timers.ShortestFreeze {
		return last.next(now), 0
	}
	w.called.clear()
	if gap >= timers.LongFreeze {
		w.cfg.Log.Info("reconnecting after a freeze", "frozen", gap.Round(time.Second))
		for _, n := range w.nodes {
			n.stop()
		}
		clear(w.nodes)
		for _, a := range w.addresses {
			a.last = nil
			a.err = errNotProbed
			a.dial = dialRecord{}
		}
	}
	return &pulse{now, last.frozen + gap, last.at}, gap
}
