package watch

import (
	"log/slog"
	"testing"
	"time"
)

// While a machine is suspended, its monotonic clock stands still, so no timer of the watcher has run out.
func TestSuspensionOutdatesTheViewAndTheBackoff(t *testing.T) {
	w := idleWatcher()
	w.cfg.Log = slog.New(slog.DiscardHandler)
	a := &address{dial: dialRecord{ended: time.Now(), notBefore: time.Now().Add(time.Hour)}}
	w.addresses["a"] = a
	w.called.set()
	w.pulse.Store(&pulse{at: time.Now().Add(-time.Minute)})
	w.Beat()
	if w.watched() || !w.dialIsDue(a) || len(w.sweepNow) == 0 {
		t.Errorf("the view is fresh: %v; a dial is due: %v; sweeps asked for: %d", w.watched(), w.dialIsDue(a), len(w.sweepNow))
	}
}
