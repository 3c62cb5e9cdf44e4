package mirror

import (
	"sync"
	"time"

	"limitd/internal/base/switches"
)

// doubtLasts is how long a command whose reply was lost is expected to be able to take effect.
const doubtLasts = 2 * time.Second

// gate gives each session the first store, and holds the sessions during a pause.
type gate struct {
	mu         sync.Mutex
	current    switches.Switch
	pause      int64 // the number of the switch that ends the pause
	pauseUntil time.Time
	changed    chan struct{} // closed when current changes
	open       int           // sessions that have entered
	doubtUntil time.Time
}

func (g *gate) isPaused() bool { return g.pause > g.current.Number && time.Now().Before(g.pauseUntil) }

// enter waits for the end of a pause, and returns the first store. No pause is confirmed until the session leaves.
func (g *gate) enter() switches.Store {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.isPaused() {
		changed, left := g.changed, time.Until(g.pauseUntil)
		g.mu.Unlock()
		select {
		case <-changed:
		case <-time.After(left):
		}
		g.mu.Lock()
	}
	g.open++
	return g.current.Store()
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open--
}

func (g *gate) doubt() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.doubtUntil = time.Now().Add(doubtLasts)
}

func (g *gate) position() switches.Switch {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.current
}

// move obeys a position unless it knows a later one, and reports whether the first store has changed.
func (g *gate) move(to switches.Switch) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := g.current
	g.current = switches.Later(before, to)
	if g.current != before {
		close(g.changed)
		g.changed = make(chan struct{})
	}
	return g.current.Store() != before.Store()
}

// hold begins a pause, unless it has had that one.
func (g *gate) hold(number int64, left time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if number > g.pause {
		g.pause = number
		g.pauseUntil = time.Now().Add(left)
	}
}

// state returns the number of the present pause or 0, and the number of sessions that have entered.
func (g *gate) state() (pause int64, open int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isPaused() {
		pause = g.pause
	}
	return pause, g.open
}

func (g *gate) inDoubt() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Now().Before(g.doubtUntil)
}
