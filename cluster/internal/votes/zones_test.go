package votes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestVotesFollowZones(t *testing.T) {
	for _, c := range []struct{ members, zones, step string }{
		{"L V V S", "abca", ""},
		{"L V V S", "aacb", "promote 3"},
		{"L V V Vp", "aacb", "demote 1"},
		{"L V V V", "caab", "demote 1"}, // a new leader does not know which was promoted
		{"L V V Vp", "abca", "demote 0"},
		{"L V V S", "aacc", ""},
		{"L V V Sb", "aacb", ""},
		{"L V Vu S", "aacb", ""},
		{"L V Vb S", "aacb", ""},
		{"L V V S", "aa-b", ""},
		{"L V V S", "aac-", ""},
		{"L Vx V S S S", "abc-ab", "promote 5"},
		{"L V S S", "acab", "promote 3"},
		{"L V Vx V", "aabc", "demote 2"},
	} {
		members := parse(c.members)
		for i := range members {
			members[i].Zone = strings.Trim(c.zones[i:i+1], "-")
		}
		step := Next(3, members)
		if got := strings.TrimSpace(string(step.Action) + " " + step.ID); got != c.step {
			t.Errorf("%s in %s: the step is %q, want %q", c.members, c.zones, got, c.step)
		}
	}
}

func TestHealthyMembersSettleEvenly(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.SampledFrom([]int{1, 3, 5, 7}).Draw(t, "voters")
		var members []Member
		for i, zone := range rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c", "d"}), want, 12).Draw(t, "zones") {
			members = append(members, Member{
				ID: fmt.Sprint(i), Zone: zone, Reachable: true, CaughtUp: true, Voter: i == 0 || rapid.Bool().Draw(t, "votes"),
			})
		}
		for steps := 0; Next(want, members) != (Step{}); steps++ {
			step := Next(want, members)
			members[slices.IndexFunc(members, func(m Member) bool { return m.ID == step.ID })].Voter = step.Action == Promote
			if steps > 30 {
				t.Fatal("the votes keep moving")
			}
		}
		voters := filter(members, func(m Member) bool { return m.Voter })
		count := perZone(voters)
		for _, m := range members {
			for _, n := range count {
				if len(voters) != want || (!m.Voter && n > count[m.Zone]+1) {
					t.Fatalf("the voters are %v, beside a member in %s", count, m.Zone)
				}
			}
		}
	})
}

func TestCriticalZone(t *testing.T) {
	for zones, want := range map[string]string{
		"a,b,c": "", "c,a,a": "a", "a,a,b,b,c": "", "a,b,b,b,c": "b", "a,b,c,c": "c", "a,b": "a", ",,": "", "a,,": "", "a,a,": "a",
	} {
		if got := CriticalZone(strings.Split(zones, ",")); got != want {
			t.Errorf("%s: %q, want %q", zones, got, want)
		}
	}
}
