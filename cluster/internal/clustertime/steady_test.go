package clustertime

import (
	"testing"
	"time"
)

func TestSteadyGoesBackOnlyAfterAFaultyClock(t *testing.T) {
	var s Steady
	for _, step := range []struct {
		what     string
		estimate time.Duration
		recent   bool
		want     time.Duration
	}{
		{"the first", time.Minute, true, time.Minute},
		{"a late entry", 59 * time.Second, true, time.Minute},
		{"an old entry, while catching up", time.Second, false, time.Minute},
		{"a jump of the boot clock", time.Hour, false, time.Hour},
		{"the leader's next entry", 61 * time.Second, true, 61 * time.Second},
	} {
		if got := time.Duration(s.Next(int64(step.estimate), step.recent)); got != step.want {
			t.Errorf("%s: got %v, want %v", step.what, got, step.want)
		}
	}
}
