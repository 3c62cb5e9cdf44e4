package script

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/store/data"
)

// slowHost moves both clocks in each command, by the duration that is the command's name.
// A command with an argument is heavy enough to be exempt.
type slowHost struct {
	thread time.Duration
	calls  int
}

func (h *slowHost) Call(args [][]byte) (data.Reply, int) {
	d, err := time.ParseDuration(string(args[0]))
	if err != nil {
		return data.Error(err.Error()), 0
	}
	time.Sleep(d * slowdown)
	h.thread += d * slowdown
	h.calls++
	if len(args) > 1 {
		return data.OK, heavySteps
	}
	return data.OK, clockSteps
}

func TestAJumpOfTheClockFailsNoScript(t *testing.T) {
	const (
		tick      = "redis.call('2ms') "
		jump      = "redis.call('90ms') "
		heavyJump = "redis.call('90ms', 'heavy') "
		reduced   = 5000
	)
	forever := func(body string) string { return "while true do " + body + "end" }
	for _, tc := range []struct {
		name, source string
		limit        int
		stopped      bool
		calls        int
		chargedMS    int
	}{
		{"one jump", jump + tick, MaxSteps, false, 2, 7},
		{"three jumps", strings.Repeat(jump+tick, 3), MaxSteps, false, 6, 21},
		{"a jump under a reduced budget", jump, reduced, false, 1, 5},
		{"a jump in an exempt command", heavyJump + strings.Repeat(tick, 25), MaxSteps, false, 26, 55},
		{"a runaway", forever(tick), MaxSteps, true, 26, 52},
		{"a runaway with long intervals", forever(jump), MaxSteps, true, 11, 990},
		{"a runaway under a reduced budget", forever(tick), reduced, true, 2, 4},
		{"a runaway after an exempt jump", heavyJump + forever(tick), MaxSteps, true, 27, 142},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p, err := Compile([]byte(tick + tc.source)) // the first tick only starts the thread's clock
			if err != nil {
				t.Fatal(err)
			}
			host := &slowHost{}
			defer func(original func() time.Duration) { threadTime = original }(threadTime)
			threadTime = func() time.Duration { return host.thread }
			var r Result
			synctest.Test(t, func(*testing.T) { r = New().Run(p, nil, nil, host, tc.limit) })

			if r.Failed != tc.stopped || r.OverBudget != tc.stopped || host.calls-1 != tc.calls {
				t.Errorf("%d calls, want %d; result %+v", host.calls-1, tc.calls, r)
			}
			if want := tc.chargedMS * MaxSteps / int(MaxTime.Milliseconds()); r.Steps != want {
				t.Errorf("charged %d steps, want %d", r.Steps, want)
			}
		})
	}
}
