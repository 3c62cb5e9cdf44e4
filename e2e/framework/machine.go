package framework

import (
	"fmt"
	"testing"
	"time"

	"limitd/internal/testutil/timing"
)

// FailUnlessStalled fails the test for one request or step, which lasted from began until now. If the
// machine stalled meanwhile, the test is inconclusive instead, and must pass when it runs again.
func FailUnlessStalled(t testing.TB, began time.Time, format string, args ...any) {
	t.Helper()
	timing.Machine().CheckFailures(t, fmt.Sprintf(format, args...), timing.Since(began))
}

// CheckLatency checks the time that one request or step took from began.
func CheckLatency(t testing.TB, what string, bound, took time.Duration, began time.Time) {
	t.Helper()
	timing.Machine().CheckLatency(t, what, timing.Bound{Over: bound}, timing.Span{Began: began, Took: took})
}

// CheckElections checks that there were no unexpected elections since began. It takes their number.
func CheckElections(t testing.TB, what string, unexpected int64, began time.Time) {
	t.Helper()
	timing.Machine().CheckElections(t, what, timing.Since(began), unexpected)
}

// CheckNoneInDoubt checks that no call was answered with INDOUBT. The last argument is unused, because
// the tally has the time of each call.
func CheckNoneInDoubt(t testing.TB, what string, all Tally, _ time.Time) {
	t.Helper()
	checkNone(t, fmt.Sprintf("%s: calls are in doubt: %v", what, all), all.InDoubt, all.inDoubt)
}

// CheckNoneRefused checks that no call was refused.
func CheckNoneRefused(t testing.TB, what string, all Tally) {
	t.Helper()
	var refused int64
	for _, n := range all.Refused {
		refused += n
	}
	checkNone(t, fmt.Sprintf("%s: calls were refused: %v", what, all), refused, all.refused)
}

// checkNone checks that no call has failed. No stall excuses a call whose time is not known.
func checkNone(t testing.TB, problem string, failed int64, known []timing.Span) {
	t.Helper()
	if failed > int64(len(known)) {
		t.Errorf("%s", problem)
		return
	}
	timing.Machine().CheckFailures(t, problem, known...)
}

// CheckSlowest checks that no call took longer than bound.
func CheckSlowest(t testing.TB, all Tally, bound time.Duration) {
	t.Helper()
	checkLongest(t, "slow calls", bound, all.Slowest, all.slow)
}

// CheckGaps checks that no time without an admission was longer than bound. Call it after [Traffic.Check].
func (tr *Traffic) CheckGaps(bound time.Duration) {
	tr.t.Helper()
	checkLongest(tr.t, "times without an admission", bound, tr.LongestGap, tr.gaps)
}

// notable is the length above which a call or a gap is kept, to compare it with the machine's stalls.
const notable = 100 * time.Millisecond

func checkLongest(t testing.TB, what string, bound, longest time.Duration, kept []timing.Span) {
	t.Helper()
	if longest <= bound {
		return
	}
	if longest > timing.Percentile(kept, 100) {
		t.Errorf("%s: the longest took %v, want at most %v", what, longest, bound)
		return
	}
	timing.Machine().CheckLatency(t, what, timing.Bound{Over: bound}, kept...)
}
