//go:build sick

package sick

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"limitd/internal/testutil/timing"
)

// outcome is one of these constants, or the code or text of an error.
type outcome string

const (
	admitted     outcome = "admitted"
	denied       outcome = "denied"
	overAdmitted outcome = "admitted over the limit"
	failedOpen   outcome = "failed open" // by the application, or by on_error
	unavailable  outcome = "unavailable" // an error that guarantees that nothing was charged
	inDoubt      outcome = "in doubt"
	timedOut     outcome = "timed out"
	turnedAway   outcome = "turned away" // by the application's full listen queue
)

// outcomeOfCode translates the first word of an error reply.
func outcomeOfCode(code string) outcome {
	switch code {
	case "CLUSTERDOWN", "TRYAGAIN", "LOADING", "BUSY":
		return unavailable
	case "INDOUBT":
		return inDoubt
	}
	return outcome(code)
}

// sample is one request.
type sample struct {
	due     time.Time
	took    time.Duration
	outcome outcome
}

type samples []sample

func (all samples) where(keep func(sample) bool) samples {
	return slices.DeleteFunc(slices.Clone(all), func(s sample) bool { return !keep(s) })
}

func (all samples) during(period span) samples {
	return all.where(func(s sample) bool { return !s.due.Before(period.from) && s.due.Before(period.to) })
}

func (all samples) except(outcomes ...outcome) samples {
	return all.where(func(s sample) bool { return !slices.Contains(outcomes, s.outcome) })
}

func (all samples) slowerThan(bound time.Duration) samples {
	return all.where(func(s sample) bool { return s.took > bound })
}

// lastAfter returns how long after start the last request was due, or 0 if none was.
func (all samples) lastAfter(start time.Time) (last time.Duration) {
	for _, s := range all {
		last = max(last, s.due.Sub(start))
	}
	return last.Round(10 * time.Millisecond)
}

func (all samples) spans() (spans []timing.Span) {
	for _, s := range all {
		spans = append(spans, timing.Span{Began: s.due, Took: s.took})
	}
	return spans
}

func (all samples) percentile(p int) time.Duration {
	return timing.Percentile(all.spans(), p).Round(100 * time.Microsecond)
}

func (all samples) outcomes() map[outcome]int {
	counts := map[outcome]int{}
	for _, s := range all {
		counts[s.outcome]++
	}
	return counts
}

func (all samples) String() string {
	counts := strings.TrimPrefix(fmt.Sprint(all.outcomes()), "map")
	return fmt.Sprintf("%s, median %v, longest %v", counts, all.percentile(50), all.percentile(100))
}
