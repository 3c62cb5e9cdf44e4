// Package regional checks guarantee P9 on three voters and two non-voters, in the simulation and
// on real processes. It has the clients, the faults and the checkers, which are written from
// jepsen/SPECIFICATION.md and share no code with the engine.
package regional

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// The nodes. All start as voters.
var (
	Voters    = []string{"n1", "n2", "n3"}
	NonVoters = []string{"n4", "n5"}
)

const (
	window   = int64(2 * time.Second)
	interval = int64(50 * time.Millisecond) // of gcra
	day      = int64(24 * time.Hour)
)

// algorithms name the policies under which non-voters may admit.
var algorithms = []string{"gcra", "fixed", "sliding", "log"}

// leaderOnly are the policies under which they may not, with their rules.
var leaderOnly = map[string]string{
	"leaky":    `limits="leaky:1000/1s,queue=1000"`,
	"force":    `limits="1000/1s", charge="force"`,
	"always":   `limits="1000/1s", charge="always"`,
	"block":    `limits="1000/1s", block="1s"`,
	"gaps":     `limits="1000/1s", gaps=["1ms"]`,
	"budget":   `limits="1000/1s", budget="b"`,
	"credited": `limits="fixed:1000000/day"`,
	"held":     `limits="1000/1s", charge="commit"`,
}

// terms are what differs between the versions of the document.
type terms struct{ limit, percent int64 }

// termsOf lowers the limit, removes `regional`, and brings it back with another share.
func termsOf(version uint64) terms {
	return []terms{{30, 50}, {40, 25}, {18, 25}, {40, 10}, {24, 0}}[version%5]
}

func (t terms) share() int64 { return t.limit * t.percent / 100 }

func document(version uint64) string {
	var b strings.Builder
	t, regional := termsOf(version), ""
	if t.percent > 0 {
		regional = fmt.Sprintf(`regional="%d%%", `, t.percent)
	}
	for i, name := range algorithms {
		limit := fmt.Sprintf("%s:%d/%s", name, t.limit, time.Duration(window))
		if name == "gcra" {
			limit = fmt.Sprintf("1/%s,burst=%d", time.Duration(interval), t.limit)
		}
		fmt.Fprintf(&b, `policy.%s = {%son_error=%q, rule=[{name="r", by="u", limits=%q}, {name="bill", by="u", limits="fixed:1000000/day", keep="30d"}]}`+"\n",
			name, regional, []string{"open", "local"}[i%2], limit)
	}
	for _, name := range slices.Sorted(maps.Keys(leaderOnly)) {
		fmt.Fprintf(&b, `policy.%s = {regional="50%%", rule=[{name="r", by="u", %s}]}`+"\n", name, leaderOnly[name])
	}
	return b.String()
}

// charge is units at a cluster time.
type charge struct{ at, units int64 }

// used returns the units of a limit that charges take up at time t, rounded down. For sliding, it
// leaves out the previous window.
func used(algorithm string, charges []charge, t int64) (units int64) {
	if algorithm == "gcra" {
		var paidOff int64
		slices.SortFunc(charges, func(a, b charge) int { return int(a.at - b.at) })
		for _, c := range charges {
			if c.at <= t {
				paidOff = max(paidOff, c.at) + c.units*interval
			}
		}
		return max(0, paidOff-t) / interval
	}
	from := t - t%window
	if algorithm == "log" {
		from = t - window + 1
	}
	for _, c := range charges {
		if from <= c.at && c.at <= t {
			units += c.units
		}
	}
	return units
}
