package failover

import (
	"slices"
	"testing"
	"time"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peerview"
)

func TestEarlyElectionsAreLimitedAfterABurst(t *testing.T) {
	fo := &Elections{Env: &env.Env{Cfg: &env.Config{Heartbeat: time.Second}}}
	var stood []int
	for second := range 25 {
		if now := int64(second) * int64(time.Second); !fo.resting(now) {
			fo.countCampaign(now)
			stood = append(stood, second)
		}
	}
	if want := []int{0, 1, 2, 10, 20}; !slices.Equal(stood, want) {
		t.Errorf("it stood at %v s, want %v", stood, want)
	}
}

func TestCandidatesTakeTurns(t *testing.T) {
	const step, no = time.Second, -1
	for name, tc := range map[string]struct {
		voters int
		losses map[string]peerview.LeaderLoss
		want   [3]time.Duration // of a, b and c
	}{
		"equal logs":   {3, map[string]peerview.LeaderLoss{"a": {}, "b": {}}, [3]time.Duration{0, step, no}},
		"longer log":   {3, map[string]peerview.LeaderLoss{"a": {}, "b": {LastIndex: 1}}, [3]time.Duration{no, 0, no}},
		"rate limit":   {3, map[string]peerview.LeaderLoss{"a": {Resting: true}, "b": {}}, [3]time.Duration{no, 0, no}},
		"one stands":   {3, map[string]peerview.LeaderLoss{"a": {}, "b": {Standing: true}}, [3]time.Duration{no, no, no}},
		"half":         {4, map[string]peerview.LeaderLoss{"a": {}, "b": {}}, [3]time.Duration{no, no, no}},
		"silent voter": {5, map[string]peerview.LeaderLoss{"a": {}, "b": {}, "d": {}}, [3]time.Duration{StragglerWait, step + StragglerWait, no}},
	} {
		for i, id := range []string{"a", "b", "c"} {
			wait, ok := ballot{tc.voters, tc.losses}.turn(id, step)
			if !ok {
				wait = no
			}
			if wait != tc.want[i] {
				t.Errorf("%s: %s waits %v, want %v", name, id, wait, tc.want[i])
			}
		}
	}
}
