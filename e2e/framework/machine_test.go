package framework

import (
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/timing"
)

func TestBadResultsFail(t *testing.T) {
	began := time.Now().Add(-time.Hour)
	hour := []timing.Span{{Began: began, Took: time.Hour}}
	for name, check := range map[string]func(testing.TB){
		"an answer after an hour":    func(t testing.TB) { CheckLatency(t, "", 5*time.Second, time.Hour, began) },
		"a failed step":              func(t testing.TB) { FailUnlessStalled(t, began, "") },
		"an election":                func(t testing.TB) { CheckElections(t, "", 1, began) },
		"a call in doubt":            func(t testing.TB) { CheckNoneInDoubt(t, "", Tally{InDoubt: 1, inDoubt: hour}, began) },
		"a refusal without a time":   func(t testing.TB) { CheckNoneRefused(t, "", Tally{Refused: map[string]int64{"BUSY": 1}}) },
		"a slow call":                func(t testing.TB) { CheckSlowest(t, Tally{Slowest: time.Hour, slow: hour}, time.Second) },
		"a slow call without a time": func(t testing.TB) { CheckSlowest(t, Tally{Slowest: 3 * time.Hour, slow: hour}, 2*time.Hour) },
		"a gap": func(t testing.TB) {
			tr := &Traffic{t: t, admitted: began}
			tr.endGap()
			tr.CheckGaps(time.Second)
		},
	} {
		if got := testenv.Verdict(t, check); got != "failed" {
			t.Errorf("%s: %s", name, got)
		}
	}
}
