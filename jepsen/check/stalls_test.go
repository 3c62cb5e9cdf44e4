//go:build slow

package check

import (
	"testing"

	"limitd/jepsen/history"
	"limitd/trace"
)

// outcomeOf runs a checker, and returns its status, or "noisy" if the run would be repeated.
func outcomeOf(e *evidence, run func(*evidence, *result)) string {
	result := checker{run: run}.judge(e)
	if _, noisy := (Verdict{Checks: []Result{result}}).Noise(); noisy {
		return "noisy"
	}
	return string(result.Status)
}

// A healthy node gets a call every 10 ms for 30 s. All times are in milliseconds.
func TestAStallExcusesOnlyTheCallsThatItOverlaps(t *testing.T) {
	var everySecond []span
	for at := int64(0); at < 30_000; at += 1000 {
		everySecond = append(everySecond, span{at, at + 110})
	}
	short := []span{{10_000, 10_250}}
	for name, tc := range map[string]struct {
		stalls []span
		sent   span // the calls that are slow
		took   int64
		want   string
	}{
		"a harmless stall":         {short, span{}, 1, "valid"},
		"late without a stall":     {nil, span{9500, 10_200}, 1100, "invalid"},
		"late during it":           {short, span{9500, 10_200}, 1100, "valid"},
		"late before it":           {short, span{8000, 8900}, 1100, "invalid"},
		"late just after it":       {short, span{10_300, 11_000}, 1100, "noisy"},
		"late long after it":       {short, span{14_000, 15_000}, 1100, "invalid"},
		"late from then on":        {short, span{10_000, 30_000}, 1100, "invalid"},
		"as late as it was long":   {[]span{{10_000, 13_000}}, span{10_000, 10_000}, 3100, "valid"},
		"later than it was long":   {short, span{10_000, 10_000}, 2900, "noisy"},
		"an answer after one hour": {short, span{10_000, 10_000}, 3_600_000, "invalid"},
		"every call is excused":    {everySecond, span{0, 30_000}, 1100, "noisy"},
		"half of the run":          {[]span{{5000, 20_000}}, span{}, 1, "noisy"},
	} {
		healthy := history.NodeHealth{Voter: true, Up: true, Disk: true, Client: true}
		e := &evidence{health: []history.Health{{Nodes: map[string]history.NodeHealth{"n1": healthy}}}}
		for _, s := range tc.stalls {
			e.run.Stalls = append(e.run.Stalls, history.Stall{From: s.lo * millisecond, To: s.hi * millisecond})
		}
		for at := int64(0); at < 30_000; at += 10 {
			end := at + 1
			if at >= tc.sent.lo && at <= tc.sent.hi {
				end = at + tc.took
			}
			e.ops = append(e.ops, &op{
				invoke: &history.Event{Node: "n1", Time: at * millisecond}, done: &history.Event{Time: end * millisecond}, outcome: history.OK})
		}
		if got := outcomeOf(e, checkAvailability); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}

func TestWhatWasNotJudgedDoesNotPass(t *testing.T) {
	e := &evidence{run: history.Run{Stalls: []history.Stall{{From: second, To: 2 * second}}}}
	for name, tc := range map[string]struct {
		find func(*result)
		want string
	}{
		"one item without clock bounds": {func(r *result) { r.Skipped++ }, "noisy"},
		"the same beside a violation":   {func(r *result) { r.Skipped++; r.violation(Example{}) }, "invalid"},
		"the same beside an open case":  {func(r *result) { r.Skipped++; r.undecided(Example{}) }, "unknown"},
		"a loss near a stall":           {func(r *result) { e.reportLoss(r, 3*second, 3*second, Example{}) }, "noisy"},
		"a loss long after it":          {func(r *result) { e.reportLoss(r, 6*second, 6*second, Example{}) }, "invalid"},
		"a fault that showed nothing": {func(r *result) {
			checkGates(&evidence{run: history.Run{Undecided: []string{"no call was answered"}}}, r)
		}, "noisy"},
	} {
		got := outcomeOf(e, func(_ *evidence, r *result) {
			r.Checked = 10_000
			tc.find(r)
		})
		if got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}

func TestBadClockBoundsDoNotPass(t *testing.T) {
	for name, tc := range map[string]struct {
		own  map[string]span
		want string
	}{
		"narrow":            {map[string]span{"n1": {0, millisecond}}, "valid"},
		"of another node":   {map[string]span{"n2": {0, millisecond}}, "valid"},
		"none":              {nil, "noisy"},
		"wide":              {map[string]span{"n1": {0, second}}, "noisy"},
		"contradictory":     {map[string]span{"n1": {1, 0}, "n2": {0, 1}}, "unknown"},
		"nodes that differ": {map[string]span{"n1": {0, 1}, "n2": {2, 3}}, "unknown"},
	} {
		e := &evidence{
			nodes:     []*nodeTrace{{name: "n1"}, {name: "n2"}},
			decisions: []*decision{{row: &row{Row: trace.Row{Node: "n1"}}}},
		}
		e.clocks.bootOffset = e.shareOffsets(tc.own)
		if got := outcomeOf(e, checkClocks); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}
