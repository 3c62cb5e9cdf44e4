//go:build shards

package shards

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/timing"
)

// countWithGLIDEDefaults is countWith for GLIDE with its default timeout of 250 ms. A call that times out
// may count once, within 10 s. Read the list of those calls after the counters have stopped.
func countWithGLIDEDefaults(counters *framework.Counters, d driver) (timeouts *[]timing.Span) {
	timeouts = new([]timing.Span)
	last := map[string]int64{}
	open := map[string][]time.Time{} // when each call began that has timed out and not counted yet
	counters.Start("GLIDE with its defaults", func(n int64) error {
		for _, use := range d.Names() {
			time.Sleep(5 * framework.Pace)
			key, began := tags[n%4]+"GLIDE-defaults"+use, time.Now()
			got := d.Ask(use, "hit", key)
			if strings.Contains(got, "timed out") {
				*timeouts = append(*timeouts, timing.Since(began))
				open[key] = append(open[key], began)
				continue
			}
			count, _ := strconv.ParseInt(got, 10, 64)
			late := int(count - last[key] - 1)
			if late < 0 || late > len(open[key]) {
				return fmt.Errorf("%s: got %s after %d and %d timeouts", key, got, last[key], len(open[key]))
			}
			last[key] = count
			open[key] = slices.DeleteFunc(open[key][late:], func(at time.Time) bool { return began.Sub(at) > 10*time.Second })
		}
		return nil
	})
	return timeouts
}

// checkTimeouts allows a timeout only during a failover or a split, as docs/clients-reference.md does.
func checkTimeouts(t testing.TB, timeouts, changes []timing.Span) {
	t.Logf("GLIDE with its defaults had %d timeouts", len(timeouts))
	for _, call := range timeouts {
		if !slices.ContainsFunc(changes, func(change timing.Span) bool { return change.Overlap(call) > 0 }) {
			timing.Machine().CheckLatency(t, "GLIDE timed out on healthy shards", timing.Bound{Over: call.Took / 2}, call)
		}
	}
}

func TestTimeoutOnHealthyShardsFails(t *testing.T) {
	split := []timing.Span{{Began: time.Unix(10, 0), Took: 2 * time.Second}}
	for second, want := range map[int64]string{9: "failed", 11: "passed", 12: "failed"} {
		timeout := []timing.Span{{Began: time.Unix(second, 0), Took: 250 * time.Millisecond}}
		if got := testenv.Verdict(t, func(t testing.TB) { checkTimeouts(t, timeout, split) }); got != want {
			t.Errorf("a timeout at %d s: %s, want %s", second, got, want)
		}
	}
}
