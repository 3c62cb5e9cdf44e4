package service

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"limitd/internal/policy"
	"limitd/limiter"
)

// losses counts what a change of the document leaves without effect, from this node's state.
// The keys of its maps name the place.
type losses struct {
	s             *Service
	current, next *policy.Document
	deadline      time.Time
	incomplete    error // why the counting has stopped

	removed                 []string // policies
	restarted               []string // rules whose calendar counters start from zero
	newTiers                []string // that have other periods than the default
	unrecorded              []string // rules that lose keep
	rebilled                []rebilled
	overrides, bans, totals map[string]int64
	rekeyed                 map[string]int64   // callers whose totals stay under a key that the rule no longer has
	stranded, disabled      map[string]credits // the second under a rule of which some tiers cease to take them
}

// rebilled is a rule whose totals get other periods.
type rebilled struct {
	policy.Rebilling
	place string
}

// credits is what some callers have left.
type credits struct{ callers, units int64 }

func (c credits) plus(units int64) credits {
	return credits{callers: c.callers + 1, units: c.units + min(units, 1<<62-c.units)}
}

func (c credits) String() string {
	return numberOf(c.units, "credit") + " of " + numberOf(c.callers, "caller")
}

func (s *Service) countLosses(current, next *policy.Document) *losses {
	l := &losses{
		s: s, current: current, next: next, deadline: time.Now().Add(s.reviewTime),
		overrides: map[string]int64{}, bans: map[string]int64{}, totals: map[string]int64{},
		rekeyed: map[string]int64{}, stranded: map[string]credits{}, disabled: map[string]credits{},
	}
	for _, name := range current.Names() {
		p, heir := current.Policies[name], next.Policies[name]
		if heir == nil {
			l.removed = append(l.removed, name)
		}
		for _, r := range p.Rules {
			if r.LosesKeep(heir) {
				l.unrecorded = append(l.unrecorded, placeOf(name, r.Name))
			}
			for _, change := range r.Rebills(heir) {
				l.rebilled = append(l.rebilled, rebilled{change, placeOf(name, r.Name)})
			}
			if tier, ok := r.ChangesPeriod(heir); tier != "" {
				l.newTiers = append(l.newTiers, fmt.Sprintf("%s of %s", tier, placeOf(name, r.Name)))
			} else if ok {
				l.restarted = append(l.restarted, placeOf(name, r.Name))
			}
		}
		l.countOverrides(p, heir)
		l.countCredits(p, heir)
	}
	l.countBans()
	l.countTotals()
	return l
}

var errSlowReview = errors.New("there are too many to count in time")

// eachRow visits the rows of a listing, until the time is up.
func eachRow[T any](l *losses, page func(cursor uint64) ([]T, uint64), visit func(T)) {
	for cursor := uint64(0); l.incomplete == nil; {
		if l.s.current() != nil {
			l.incomplete = errors.New("this node is not in contact with a leader")
			return
		}
		if !time.Now().Before(l.deadline) {
			l.incomplete = errSlowReview
			return
		}
		var rows []T
		rows, cursor = page(cursor)
		for _, row := range rows {
			visit(row)
		}
		if cursor == 0 {
			return
		}
	}
}

func placeOf(p, rule string) string { return "rule " + rule + " of policy " + p }

func (l *losses) countOverrides(p, heir *policy.Policy) {
	if !p.Rekeyed(heir) {
		return
	}
	page := func(cursor uint64) ([]limiter.Override, uint64) { return l.s.full.Overrides(p, cursor) }
	eachRow(l, page, func(o limiter.Override) {
		if p.Lifts(heir, o.Rule, o.Key) {
			l.overrides[placeOf(p.Name, o.Rule)]++
		}
	})
}

// countCredits cannot tell which callers are of a tier, because each check says that anew.
func (l *losses) countCredits(p, heir *policy.Policy) {
	losing := map[string]string{} // of each rule: the tiers that cease to take credits
	for _, r := range p.Rules {
		tiers := r.TiersLosingCredits(heir)
		for i, tier := range tiers {
			tiers[i] = policy.Quote([]byte(cmp.Or(tier, "default")))
		}
		if len(tiers) > 0 {
			losing[r.Name] = listOf(tiers, "tier", "tiers") + " of " + placeOf(p.Name, r.Name)
		}
	}
	if len(losing) == 0 && !p.MayStrand(heir) {
		return
	}
	page := func(cursor uint64) ([]limiter.Usage, uint64) {
		rows, next, err := l.s.full.Usage(p, limiter.UsageQuery{State: "credited", Cursor: cursor})
		l.incomplete = err
		return rows, next
	}
	counted := map[[2]string]bool{}
	eachRow(l, page, func(row limiter.Usage) {
		caller := [2]string{row.Rule, row.Key}
		if counted[caller] {
			return
		}
		counted[caller], row.Credits = true, l.spendable(p, row)
		if row.Credits == 0 {
			return
		}
		if p.Strands(heir, row.Rule, row.Key) {
			place := placeOf(p.Name, row.Rule)
			l.stranded[place] = l.stranded[place].plus(row.Credits)
		} else if place := losing[row.Rule]; place != "" {
			l.disabled[place] = l.disabled[place].plus(row.Credits)
		}
	})
}

// spendable returns the credits that the caller of a row finds under the current document. The row's
// own may be stranded already, under a key of an earlier version.
func (l *losses) spendable(p *policy.Policy, row limiter.Usage) (units int64) {
	attrs := append([]policy.Attr{}, policy.SplitKey(row.Key)...)
	found, _, _ := l.s.full.Usage(p, limiter.UsageQuery{Rule: row.Rule, Attrs: attrs, State: "credited"})
	for _, u := range found {
		if u.Key == row.Key {
			units = max(units, u.Credits)
		}
	}
	return units
}

func (l *losses) countBans() {
	type use struct{ policy, attribute string }
	forgetful := map[use][]string{} // for a ban's policy and attribute: the policies that cease to use that
	for name, p := range l.current.Policies {
		heir := l.next.Policies[name]
		for _, attribute := range p.Forgotten(heir) {
			forgetful[use{name, attribute}] = []string{name}
			if all := (use{policy.AllPolicies, attribute}); heir != nil {
				forgetful[all] = append(forgetful[all], name)
			}
		}
	}
	if len(forgetful) == 0 {
		return
	}
	bans := map[use]int64{}
	eachRow(l, l.s.full.Bans, func(b limiter.Ban) {
		attribute, _, _ := strings.Cut(b.Key, "=")
		bans[use{b.Policy, attribute}]++
	})
	for on, n := range bans {
		for _, name := range forgetful[on] {
			l.bans[on.attribute+" under policy "+name] += n
		}
	}
}

func (l *losses) countTotals() {
	hidden, rekeyed := l.current.Hides(l.next), l.current.Rekeyings(l.next)
	if len(hidden)+len(rekeyed) == 0 {
		return
	}
	eachRow(l, l.s.full.TotalKeys, func(key []byte) {
		scope := policy.ScopeOf(key)
		if r := hidden[string(scope)]; r != nil {
			l.totals[placeOf(r.Policy, r.Name)]++
		}
		if r, ok := rekeyed[string(scope)]; ok && r.Abandons(key) {
			l.rekeyed[placeOf(r.Old.Policy, r.Old.Name)]++
		}
	})
}

// report adds the warnings of a change that is proposed, or done.
func (l *losses) report(r *Review, done bool) {
	this := func(verb, past string) string {
		if done {
			return "this " + past
		}
		return "this would " + verb
	}
	if l.removed != nil {
		r.add(WarnPolicies, []string{fmt.Sprintf("%s the %s; checks of a removed policy fail", this("remove", "removed"), listOf(l.removed, "policy", "policies"))})
	}
	r.add(WarnOverrides, describe(l.overrides, func(place string, n int64) string {
		return fmt.Sprintf("%s %s of %s, because it removes the rule or changes its name, key, budget or mode", this("lift", "lifted"), numberOf(n, "override"), place)
	}))
	r.add(WarnBans, describe(l.bans, func(place string, n int64) string {
		return fmt.Sprintf("%s %s on %s, because it removes the policy or the attribute; a ban matches only checks that still send that name",
			this("strand", "stranded"), numberOf(n, "ban"), place)
	}))
	stranded := describe(l.stranded, func(place string, c credits) string {
		return fmt.Sprintf("%s %v under %s, because it removes the rule, leaves it several fixed limits or none, or changes its name, key, budget or mode",
			this("strand", "stranded"), c, place)
	})
	disabled := describe(l.disabled, func(place string, c credits) string {
		return fmt.Sprintf("%s credits for %s, because they need exactly one fixed limit; the rule has %v", this("disable", "disabled"), place, c)
	})
	r.add(WarnCredits, append(stranded, disabled...))
	hidden := describe(l.totals, func(place string, n int64) string {
		return fmt.Sprintf("%s the totals of %s under %s, because it removes the rule or changes its name or budget; they are listed again if that is undone",
			this("hide", "hid"), numberOf(n, "caller"), place)
	})
	rekeyed := describe(l.rekeyed, func(place string, n int64) string {
		return fmt.Sprintf("%s the totals of %s under their old keys in %s, because it changes the attributes of by or their types, or adds a budget; "+
			"the quota and the total start again from zero under the new keys",
			this("leave", "left"), numberOf(n, "caller"), place)
	})
	for _, place := range l.unrecorded {
		hidden = append(hidden, fmt.Sprintf("%s recording the totals of %s, because it removes keep; the stored ones stay", this("stop", "stopped"), place))
	}
	for _, x := range l.rebilled {
		why := fmt.Sprintf("a tier without a calendar limit follows the rule's longest period; set bill = %q to keep its totals as they are", x.From)
		if x.By != "" {
			why = "it changes " + x.By + "; the stored totals stay, and may overlap the new ones, so check the next invoices"
		}
		to := "each " + x.To
		if x.To == x.From {
			to = "periods with other start days"
		}
		hidden = append(hidden, fmt.Sprintf("%s the totals of tier %s in %s from each %s to %s, because %s",
			this("move", "moved"), cmp.Or(x.Tier, "default"), x.place, x.From, to, why))
	}
	r.add(WarnTotals, append(hidden, rekeyed...))
	var restarted []string
	for _, place := range l.restarted {
		restarted = append(restarted, fmt.Sprintf("%s calendar counters of %s from zero, because it adds or removes anchor or day=, or changes a limit's period, zone, hour or weekday",
			this("start", "started"), place))
	}
	for _, tier := range l.newTiers {
		restarted = append(restarted, fmt.Sprintf("the new tier %s has other periods than the default tier, so any caller who already names it starts from zero; other callers are not affected", tier))
	}
	r.add(WarnPeriods, restarted)
	if l.incomplete != nil {
		r.add(WarnIncomplete, []string{"more overrides, bans, credits or totals may be affected: " + l.incomplete.Error()})
	}
}

// describe returns a sentence for each place, in their order.
func describe[T any](counts map[string]T, sentence func(place string, count T) string) (all []string) {
	for _, place := range slices.Sorted(maps.Keys(counts)) {
		all = append(all, sentence(place, counts[place]))
	}
	return all
}

func numberOf(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// maxNamed bounds the names in one warning.
const maxNamed = 20

func listOf(names []string, one, several string) string {
	switch {
	case len(names) == 1:
		return one + " " + names[0]
	case len(names) > maxNamed:
		return fmt.Sprintf("%s %s and %d more", several, strings.Join(names[:maxNamed], ", "), len(names)-maxNamed)
	}
	return several + " " + strings.Join(names, ", ")
}
