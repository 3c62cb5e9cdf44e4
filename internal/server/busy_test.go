package server

import (
	"testing"
	"time"
)

func TestAProcessIsBusyUntilASecondShowsOtherwise(t *testing.T) {
	var m cpuMeter
	start := time.Now()
	for _, step := range []struct {
		atMS, usedMS int
		busy         bool
	}{
		{0, 0, true}, {500, 10, true}, {1000, 100, false}, {2000, 1100, true},
		{60_000, 3000, true}, // an average over a minute says nothing about now
		{61_000, 3100, false},
	} {
		if got := m.observe(start.Add(time.Duration(step.atMS)*time.Millisecond), time.Duration(step.usedMS)*time.Millisecond, 2); got != step.busy {
			t.Errorf("at %d ms: busy is %v", step.atMS, got)
		}
	}
	if m.used() != 0.1 {
		t.Errorf("%v cores were used, want 0.1", m.used())
	}
}
