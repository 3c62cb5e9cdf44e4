package limiter

import (
	"slices"
	"testing"

	"limitd/internal/policy"
)

func TestTimeline(t *testing.T) {
	var line timeline
	var c counters
	for _, second := range []int64{5000, 5000, 5003, 5002} { // the last chunk was overtaken
		line.mark(second, &c)
		c.allowed.Add(2)
		c.denied.Add(1)
	}
	line.mark(5005, &c)
	for until, want := range map[int64][]uint64{5005: {4, 0, 0, 4, 0}, 5004: {4, 0, 0, 4}, -9: {4, 0, 0, 4, 0}, 9000: {4, 0, 0, 4, 0}} {
		if h := line.history(5000, until); !slices.Equal(h.Allowed, want) || h.Denied[3] != 2 {
			t.Errorf("until %d: %v", until, h)
		}
	}
	line.mark(9000, &c)
	if h := line.history(5000, 8999); len(h.Allowed) != HistorySeconds || slices.Max(h.Allowed) != 0 {
		t.Errorf("after a long pause: %v", h)
	}
}

func TestRecentPolicyCounts(t *testing.T) {
	a := activity{policies: map[string]*PolicyStats{}}
	expect := func(window int64, total, want uint64) {
		t.Helper()
		a.turnOver(window * int64(TopWindow))
		a.policies["p"] = &PolicyStats{Denied: total, Rules: map[string]RuleStats{"r": {Denied: total}}}
		if got := a.recent(window * int64(TopWindow))["p"]; got.Denied != want || got.Rules["r"].Denied != want {
			t.Errorf("window %d: %+v, want %d", window, got, want)
		}
	}
	expect(0, 5, 5)
	expect(1, 7, 7)
	expect(2, 10, 5)
	expect(4, 10, 0)
	a.prune(&policy.Document{}) // the policy is removed, and comes back
	expect(4, 1, 1)
}
