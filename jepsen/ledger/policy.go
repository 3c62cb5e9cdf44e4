package ledger

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

const (
	terabytes  = 10_000_000_000_000
	bucketSize = 600
)

type limit struct {
	units  int64
	period period
}

// terms are the settings that the rules of a budget have in common.
type terms struct {
	name     string   // of the rule or the budget; accounts belong to it
	periods  []period // from the shortest to the longest
	tiers    map[string][]limit
	tiered   bool
	budget   bool
	anchored bool // the caller's attribute gives the cycle
	dated    bool // the limits give it
	cycle    cycle
	charge   string
	maxCost  int64
	keep     time.Duration
	notify   bool
	bill     bool // by month
}

var (
	shares = []int64{50, 100}
	marks  = []int64{300, 0}
)

func (t terms) longest() period { return t.periods[len(t.periods)-1] }

func (t terms) tier(c caller) []limit {
	limits, ok := t.tiers[c.plan]
	if !ok {
		return t.tiers["default"]
	}
	return limits
}

// rows returns the periods in whose totals a caller's units are.
func (t terms) rows(c caller) (rows []period) {
	if t.bill {
		return []period{monthly}
	}
	for _, l := range t.tier(c) {
		if l.period != bucket {
			rows = append(rows, l.period)
		}
	}
	if rows == nil {
		return []period{t.longest()}
	}
	return rows
}

func (t terms) cycleOf(c caller) cycle {
	if t.anchored {
		return cycle{c.since.Month(), c.since.Day(), t.cycle.zone}
	}
	return t.cycle
}

// text writes a limit. Without options, it is as an override names a period of the rule.
func (t terms) text(l limit, options bool) string {
	if l.period == bucket {
		return fmt.Sprintf("%d/1ms", l.units)
	}
	s := fmt.Sprintf("fixed:%d/%s", l.units, l.period)
	if !options {
		return s
	}
	if t.cycle.zone != time.UTC {
		s += ",tz=" + t.cycle.zone.String()
	}
	if t.dated && l.period == yearly {
		s += fmt.Sprintf(",month=%d", t.cycle.month)
	}
	if t.dated && l.period != daily {
		s += fmt.Sprintf(",day=%d", t.cycle.day)
	}
	return s
}

type rule struct {
	policy, name string
	mode         string // enforce, shadow, flag or rollout
	terms        terms
}

func (r rule) toml() string {
	t := r.terms
	list := func(limits []limit) string {
		var all []string
		for _, l := range limits {
			all = append(all, fmt.Sprintf("%q", t.text(l, true)))
		}
		return "[" + strings.Join(all, ", ") + "]"
	}
	keys := []string{fmt.Sprintf(`name = %q, by = "customer", charge = %q`, r.name, t.charge)}
	add := func(wanted bool, format string, args ...any) {
		if wanted {
			keys = append(keys, fmt.Sprintf(format, args...))
		}
	}
	var tiers []string
	for _, name := range slices.Sorted(maps.Keys(t.tiers)) {
		tiers = append(tiers, name+" = "+list(t.tiers[name]))
	}
	add(t.tiered, `tier_by = "plan", tiers = { %s }`, strings.Join(tiers, ", "))
	add(!t.tiered, "limits = %s", list(t.tiers["default"]))
	add(r.mode == "rollout", "rollout = 50")
	add(r.mode != "rollout", "mode = %q", r.mode)
	add(t.budget, "budget = %q", t.name)
	add(t.anchored, `anchor = "since"`)
	add(t.maxCost > 0, "max_cost = %d", t.maxCost)
	add(t.keep > 0, `keep = "%dd"`, t.keep/oneDay)
	add(t.keep > 0 && t.bill, "bill = %q", strings.TrimPrefix(t.text(limit{1, monthly}, true), "fixed:1/"))
	add(t.notify, "notify = [%d, %d], notify_left = [%d, %d]", shares[0], shares[1], marks[0], marks[1])
	return "{ " + strings.Join(keys, ", ") + " }"
}

// document is a version of the policies. It is never changed in place.
type document struct {
	rules    []rule
	onError  string
	onExpiry string
	huge     bool // it has a limit of 10^13, and so no bucket, which such costs would leave in debt
}

// crowdPolicy is for the callers that fill the memory.
const crowdPolicy = `[policy.crowd]
rule = [{ name = "once", by = "customer", limits = "fixed:1/520w" }]
`

func (d document) policies() (names []string) {
	for _, r := range d.rules {
		names = append(names, r.policy)
	}
	return slices.Compact(names)
}

func (d document) rulesOf(policy string) []rule {
	return slices.DeleteFunc(slices.Clone(d.rules), func(r rule) bool { return r.policy != policy })
}

func (d document) toml() string {
	var b strings.Builder
	for _, policy := range d.policies() {
		fmt.Fprintf(&b, "[policy.%s]\nrefunds = true\non_error = %q\non_expiry = %q\nrule = [\n", policy, d.onError, d.onExpiry)
		for _, r := range d.rulesOf(policy) {
			fmt.Fprintf(&b, "  %s,\n", r.toml())
		}
		b.WriteString("]\n")
	}
	return b.String() + crowdPolicy
}

// withTerms returns the document with other terms for all rules that share them.
func (d document) withTerms(t terms) document {
	d.rules = slices.Clone(d.rules)
	for i, r := range d.rules {
		if r.terms.name == t.name {
			d.rules[i].terms = t
		}
	}
	return d
}

func pick[T any](rng *rand.Rand, of ...T) T { return of[rng.IntN(len(of))] }

func pickMode(rng *rand.Rand) string {
	return pick(rng, "enforce", "enforce", "enforce", "enforce", "shadow", "flag", "rollout", "rollout")
}

func pickKeep(rng *rand.Rand) time.Duration {
	return pick[time.Duration](rng, 3, 40, 100, 400) * oneDay
}

// pickDate returns a billing day, often one that some months lack.
func pickDate(rng *rand.Rand) time.Time {
	if rng.IntN(8) == 0 {
		return time.Date(2024, time.February, 29, 0, 0, 0, 0, time.UTC)
	}
	month := pick(rng, time.January, time.March, time.July, time.October)
	return time.Date(2024, month, pick(rng, 1, 2, 15, 28, 30, 31), 0, 0, 0, 0, time.UTC)
}

func (t *terms) pickCharge(rng *rand.Rand) {
	t.charge = pick(rng, "now", "now", "commit", "commit", "failure", "always", "force")
	t.maxCost = 0
	if t.charge == "always" {
		t.maxCost = 700
	}
}

func (t *terms) pickLimits(rng *rand.Rand, huge bool) {
	var all []limit
	for i, p := range t.periods {
		all = append(all, limit{pick[int64](rng, 500, 1000, 1500) * int64(i+1), p})
	}
	if !huge && rng.IntN(4) == 0 {
		all = append(all, limit{bucketSize, bucket})
	}
	t.tiers = map[string][]limit{"default": all}
	if !t.tiered {
		return
	}
	t.tiers["free"] = nil
	t.tiers["prepaid"] = []limit{{0, t.longest()}}
	t.tiers["pro"] = []limit{{pick[int64](rng, 150, 400, 2000), t.longest()}}
	if huge {
		t.tiers["pro"] = []limit{{terabytes, t.longest()}}
	}
	if !t.anchored && !t.dated {
		t.tiers["trial"] = []limit{{300, t.periods[0]}}
	}
}

func (t *terms) pickCycle(rng *rand.Rand) {
	if t.dated {
		date := pickDate(rng)
		t.cycle.month, t.cycle.day = date.Month(), date.Day()
	}
}

// newTerms takes the periods and the kind of cycle from shape, so that a few seeds in a row have them all.
func newTerms(rng *rand.Rand, name string, shape uint64, tiered, huge bool) terms {
	t := terms{
		name: name, tiered: tiered, keep: pickKeep(rng), notify: rng.IntN(3) > 0,
		periods:  [][]period{{monthly}, {daily, monthly}, {monthly, yearly}}[shape%3],
		anchored: shape%4 < 2, dated: shape%4 == 2,
		cycle: cycle{time.January, 1, pick(rng, time.UTC, time.UTC, dhaka)},
	}
	t.bill = shape%11 < 5
	t.pickCycle(rng)
	t.pickCharge(rng)
	t.pickLimits(rng, huge)
	return t
}

func newDocument(rng *rand.Rand, seed uint64) document {
	d := document{onError: pick(rng, "closed", "open"), huge: seed%7 == 3, onExpiry: "free"}
	if seed%13 >= 6 {
		d.onExpiry = "charge"
	}
	quota := newTerms(rng, "quota", seed, true, d.huge)
	switch seed % 5 {
	case 0, 2:
		d.rules = []rule{{"api", "quota", "enforce", quota}}
	case 1, 3:
		extra := newTerms(rng, "extra", rng.Uint64(), false, d.huge)
		d.rules = []rule{{"api", "quota", "enforce", quota}, {"api", "extra", pickMode(rng), extra}}
	case 4:
		quota.budget, d.onError = true, "closed"
		d.rules = []rule{{"api", "quota", "enforce", quota}, {"api", "next", "shadow", quota}, {"web", "quota", pickMode(rng), quota}}
	}
	return d
}

// caller is the attributes of a call.
type caller struct {
	name, plan string
	since      time.Time
}

func (c caller) key() string { return "customer=" + c.name }

func (c caller) String() string {
	return fmt.Sprintf("%s plan=%s since=%s", c.key(), c.plan, c.since.Format(time.DateOnly))
}
