//go:build sick

package sick

import (
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

func TestVerdictsOnBadResults(t *testing.T) {
	began := time.Unix(0, 0) // no stall was seen then
	s := sickness{deadline: 6 * time.Second}
	for _, c := range []struct {
		name             string
		first, n         int // the requests that are bad, at 40 a second
		took             time.Duration
		outcome          outcome
		leader, follower string
	}{
		{"none", 0, 0, 0, admitted, "passed", "passed"},
		{"slow before the deadline", 0, 100, 300 * ms, admitted, "passed", "failed"},
		{"45% slow after it", 240, 90, 300 * ms, admitted, "failed", "failed"},
		{"one over a second", 0, 1, 1100 * ms, admitted, "passed", "failed"},
		{"eight below a second", 0, 8, 900 * ms, admitted, "passed", "passed"},
		{"all a little slow", 0, 440, 60 * ms, admitted, "failed", "failed"},
		{"failed open before the deadline", 0, 1, 12 * ms, failedOpen, "passed", "failed"},
		{"failed open after it", 300, 1, 12 * ms, failedOpen, "failed", "failed"},
		{"a timeout", 0, 1, userTimeout, timedOut, "failed", "failed"},
		{"over the limit", 0, 1, 12 * ms, overAdmitted, "failed", "failed"},
	} {
		all := make(samples, 440)
		for i := range all {
			all[i] = sample{began.Add(time.Duration(i) * 25 * ms), 12 * ms, admitted}
			if i >= c.first && i < c.first+c.n {
				all[i].took, all[i].outcome = c.took, c.outcome
			}
		}
		app, sick := load{"app", func() samples { return all }}, span{began, began.Add(11 * time.Second)}
		for leads, want := range map[bool]string{true: c.leader, false: c.follower} {
			if got := testenv.Verdict(t, func(t testing.TB) { s.judge(t, app, sick, leads) }); got != want {
				t.Errorf("%s, with a sick leader %v: %s, want %s", c.name, leads, got, want)
			}
		}
	}
}
