package clock

import (
	"testing"
	"time"
)

func TestPauseCountsAsOneStep(t *testing.T) {
	clock := &fixedClock{boot: 1000}
	const heartbeat = time.Second
	a := NewAwake(clock, heartbeat)
	for range 10 {
		clock.boot += int64(MaxTickInterval)
		a.tick()
	}
	if got := time.Duration(a.elapsed.Load()); got != 10*MaxTickInterval {
		t.Errorf("it ran for %s, want %s", got, 10*MaxTickInterval)
	}
	if a.PausedWithin(clock.boot, int64(heartbeat)) {
		t.Error("nothing was paused")
	}
	clock.boot += int64(time.Hour)
	if !a.PausedWithin(clock.boot, int64(heartbeat)) {
		t.Error("a pause is not noticed before the next step")
	}
	a.tick()
	if got := time.Duration(a.elapsed.Load()); got != 10*MaxTickInterval+heartbeat/2 {
		t.Errorf("with a pause of an hour it ran for %s", got)
	}
	clock.boot += int64(heartbeat) - 1
	a.lastTick.Store(clock.boot)
	if !a.PausedWithin(clock.boot, int64(heartbeat)) {
		t.Error("just under a heartbeat timeout after the pause it is over")
	}
	clock.boot++
	if a.PausedWithin(clock.boot, int64(heartbeat)) {
		t.Error("a heartbeat timeout after the pause it is not over")
	}
}

func TestWhatChangesDoesNotLast(t *testing.T) {
	var l Unchanged[string]
	for _, tc := range []struct {
		is   string
		ran  int64
		want time.Duration
	}{{"a", 50, 0}, {"a", 80, 30}, {"b", 90, 0}, {"b", 95, 5}, {"a", 99, 0}} {
		if got := l.Observe(tc.is, tc.ran); got != tc.want {
			t.Errorf("%s at %d has lasted %d, want %d", tc.is, tc.ran, got, tc.want)
		}
	}
}

func TestTimeoutEndsByTimeInWhichTheProcessRan(t *testing.T) {
	const heartbeat = 200 * time.Millisecond
	clock := &fixedClock{}
	a := NewAwake(clock, heartbeat)
	ctx, cancel := a.Timeout(3 * heartbeat / 4)
	defer cancel()
	clock.boot += int64(time.Hour)
	a.tick()
	time.Sleep(3 * a.TickInterval)
	if ctx.Err() != nil {
		t.Error("a pause of an hour ended a timeout of less than a heartbeat timeout")
	}
	clock.boot += int64(time.Hour)
	a.tick()
	select {
	case <-ctx.Done():
	case <-time.After(30 * time.Second):
		t.Fatal("the timeout did not end")
	}
}

type fixedClock struct {
	Machine
	boot int64
}

func (c *fixedClock) Boot() int64 { return c.boot }
