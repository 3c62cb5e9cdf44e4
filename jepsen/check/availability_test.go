//go:build slow

package check

import (
	"slices"
	"testing"

	"limitd/jepsen/history"
)

func TestRemovalsThatAreNotDoneStillEnlargeTheQuorum(t *testing.T) {
	voter := func(peer string) history.NodeHealth {
		return history.NodeHealth{Voter: true, Up: true, Disk: true, Peers: []string{peer}}
	}
	for doubts, want := range [][]string{{"n3", "n4"}, {"n3", "n4"}, nil} {
		h := history.Health{Nodes: map[string]history.NodeHealth{
			"n1": {Doubt: doubts >= 1}, "n2": {Doubt: doubts >= 2}, "n3": voter("n4"), "n4": voter("n3"),
		}}
		if got := healthyMajority(h); !slices.Equal(got, want) {
			t.Errorf("two voters and %d members in doubt: majority %v, want %v", doubts, got, want)
		}
	}
}
