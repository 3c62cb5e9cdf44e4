package votes

import (
	"cmp"
	"slices"
)

// CriticalZone returns a zone whose failure would take the quorum with it, or "". zones has an entry
// for each voter, which is "" if its zone is not known.
func CriticalZone(zones []string) string {
	count := map[string]int{}
	for _, zone := range zones {
		count[zone]++
		if zone != "" && len(zones)-count[zone] <= len(zones)/2 {
			return zone
		}
	}
	return ""
}

// perZone counts the voters that stay in each zone.
func perZone(voters []Member) map[string]int {
	count := map[string]int{}
	for _, m := range voters {
		if m.Reachable && !m.Stopping {
			count[m.Zone]++
		}
	}
	return count
}

// bestSpare returns the first spare of the zone with the fewest voters. One without a zone is the last choice.
func bestSpare(voters, ready []Member) Member {
	count := perZone(voters)
	count[""] = MaxPool
	return slices.MinFunc(ready, func(a, b Member) int { return cmp.Compare(count[a.Zone], count[b.Zone]) })
}

// inFullestZones returns the voters of the zones that have most of them. Without zones, that is all.
func inFullestZones(voters []Member) []Member {
	count, most := perZone(voters), 0
	for _, n := range count {
		most = max(most, n)
	}
	return filter(voters, func(m Member) bool { return count[m.Zone] == most })
}

// spreads reports whether a vote should move to the spare to even out the zones. The move raises the
// quorum for a moment, so all voters must be healthy.
func spreads(voters []Member, spare Member) bool {
	if spare.Zone == "" || slices.ContainsFunc(voters, func(m Member) bool { return m.Zone == "" || !m.CaughtUp }) {
		return false
	}
	count := perZone(voters)
	return slices.ContainsFunc(voters, func(m Member) bool { return count[m.Zone] >= count[spare.Zone]+2 })
}
