// Package timing judges the checks that depend on real time.
//
// A stall is a period in which the machine delayed a timer or a disk write of the test process.
// [Watch] records stalls. Each check has one of three verdicts:
//
//   - It passes if the requests met their bound as measured. No stall makes a check pass.
//   - It is inconclusive if they would have met it without the stalls. A stall excuses only the
//     requests that it overlaps. The test then runs again; see [testenv.Inconclusive].
//   - Otherwise it fails; see [testenv.Late].
package timing

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

const (
	// hops is how often a busy machine can delay one request: in the client, two nodes and a disk.
	hops = 4
	// severe is the length of a stall that can depose a healthy leader, or make a call time out.
	severe = 250 * time.Millisecond
	// termsPerStall allows for one split vote in the election that a stall causes.
	termsPerStall = 2
)

// Span is a period of time, such as a request or a stall.
type Span struct {
	Began time.Time
	Took  time.Duration
}

// Since returns the span from began until now.
func Since(began time.Time) Span { return Span{began, time.Since(began)} }

// Overlap returns the time that two spans have in common.
func (s Span) Overlap(other Span) time.Duration {
	offset := other.Began.Sub(s.Began)
	return max(0, min(s.Took, offset+other.Took)-max(0, offset))
}

// Percentile returns the length of a span by the nearest-rank method, or 0 without spans.
func Percentile(spans []Span, p int) time.Duration {
	if len(spans) == 0 {
		return 0
	}
	took := make([]time.Duration, len(spans))
	for i, s := range spans {
		took[i] = s.Took
	}
	slices.Sort(took)
	return took[(len(took)*p-1)/100]
}

// Bound says that at most Percent of the requests take longer than Over.
type Bound struct {
	Percent int
	Over    time.Duration
}

// Stalls are the stalls of a machine. They do not overlap each other.
type Stalls []Span

// Longest returns the length of the longest stall that overlaps a span.
func (stalls Stalls) Longest(during Span) (longest time.Duration) {
	for _, stall := range stalls {
		if stall.Overlap(during) > 0 {
			longest = max(longest, stall.Took)
		}
	}
	return longest
}

// delay returns how much the stalls may have added to a request.
func (stalls Stalls) delay(request Span) (sum time.Duration) {
	for _, stall := range stalls {
		sum += hops * stall.Overlap(request)
	}
	return sum
}

// CheckLatency checks requests against a bound. It fails if there are none.
func (stalls Stalls) CheckLatency(t testing.TB, what string, bound Bound, requests ...Span) {
	t.Helper()
	if len(requests) == 0 {
		t.Errorf("%s: nothing was measured", what)
		return
	}
	var late, excused int
	for _, r := range requests {
		if r.Took <= bound.Over {
			continue
		}
		late++
		if r.Took-stalls.delay(r) <= bound.Over {
			excused++
		}
	}
	allowed := len(requests) * bound.Percent / 100
	judge(t, late-allowed, excused, fmt.Sprintf("%s: %d of %d took over %v, want at most %d; the longest took %v",
		what, late, len(requests), bound.Over, allowed, Percentile(requests, 100)))
}

// CheckFailures checks that no request has failed. It takes those that have.
func (stalls Stalls) CheckFailures(t testing.TB, problem string, failed ...Span) {
	t.Helper()
	excused := 0
	for _, r := range failed {
		if stalls.Longest(r) >= severe {
			excused++
		}
	}
	if len(failed) > excused { // a broken promise, and not only a late answer
		t.Errorf("%s; stalls of the machine explain %d", problem, excused)
		return
	}
	judge(t, len(failed), excused, problem)
}

// CheckElections checks that a period had no unexpected elections. It takes their number.
func (stalls Stalls) CheckElections(t testing.TB, what string, during Span, unexpected int64) {
	t.Helper()
	excused := 0
	for _, stall := range stalls {
		if stall.Took >= severe && stall.Overlap(during) > 0 {
			excused += termsPerStall
		}
	}
	judge(t, int(unexpected), excused, fmt.Sprintf("%s: %d unexpected elections", what, unexpected))
}

// judge gives the verdict on a number of bad events beyond those allowed.
func judge(t testing.TB, excess, excused int, problem string) {
	t.Helper()
	switch {
	case excess > excused:
		testenv.Late(t, "%s; stalls of the machine explain %d", problem, excused)
	case excess > 0:
		testenv.Inconclusive(t, "%s; stalls of the machine explain %d", problem, excused)
	}
}
