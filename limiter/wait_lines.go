package limiter

import (
	"slices"
	"sync"

	"limitd/internal/base/slots"
	"limitd/limiter/internal/engine"
)

// waiters are the waiting calls of a node, in one line for each limit that denies them.
// Only the first of a line asks again, so a free unit does not cause a stampede.
//
// The order of waiting calls:
//
//   - Each node has a queue of waiting calls for each limit, and under load shedding for each
//     priority. The first call in a queue tries again when its retry_after_ms has passed, and every
//     5 to 250 ms in case units were returned.
//   - A new reserve with WAIT lets the queued calls try first, but can pass one that is too large:
//     if 3 units are free and the first waiter needs 5, a new reserve of 2 is admitted. Under a
//     concurrent limit outside a policy, it joins the queue instead.
type waiters struct {
	slots slots.Pool
	mu    sync.Mutex
	lines map[engine.Contested]map[engine.Obstacle]*line
}

type line struct {
	first   chan struct{} // full while a waiter is first; blocked senders are served in order
	woken   chan struct{} // tells the first to ask now
	members int

	// A new call has a channel here, which is closed when the first of the line has been denied
	// since, or the line has ended. Calls that arrive between two questions share one.
	yielding []chan struct{}
	asking   bool // the last of them is from before the latest question
}

func (w *waiters) empty() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.lines) == 0
}

func (w *waiters) join(o engine.Obstacle) *line {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lines[o.Key] == nil {
		w.lines[o.Key] = map[engine.Obstacle]*line{}
	}
	ofKey := w.lines[o.Key]
	if ofKey[o] == nil {
		ofKey[o] = &line{first: make(chan struct{}, 1), woken: make(chan struct{}, 1)}
	}
	ofKey[o].members++
	return ofKey[o]
}

func (w *waiters) leave(o engine.Obstacle) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ofKey := w.lines[o.Key]
	l := ofKey[o]
	l.members--
	if l.members > 0 {
		return
	}
	l.release(len(l.yielding))
	delete(ofKey, o)
	if len(ofKey) == 0 {
		delete(w.lines, o.Key)
	}
}

// firstWithLine returns the first of the obstacles that calls are waiting for.
func (w *waiters) firstWithLine(obstacles []engine.Obstacle) (engine.Obstacle, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, o := range obstacles {
		if w.lines[o.Key][o] != nil {
			return o, true
		}
	}
	return engine.Obstacle{}, false
}

// wake makes the lines of some keys ask at once, and returns a channel of line.yielding for each.
func (w *waiters) wake(keys []engine.Contested) (denied []chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, key := range keys {
		for _, l := range w.lines[key] {
			if l.asking || len(l.yielding) == 0 {
				l.yielding, l.asking = append(l.yielding, make(chan struct{})), false
			}
			denied = append(denied, l.yielding[len(l.yielding)-1])
			select {
			case l.woken <- struct{}{}:
			default:
			}
		}
	}
	return denied
}

// arrivals is called before a member asks. If the first is then denied, it passes the result to denied.
func (w *waiters) arrivals(l *line) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	l.asking = true
	return len(l.yielding)
}

func (w *waiters) denied(l *line, arrivals int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	l.release(arrivals)
}

func (l *line) release(n int) {
	for _, denied := range l.yielding[:n] {
		close(denied)
	}
	l.yielding = slices.Delete(l.yielding, 0, n)
}
