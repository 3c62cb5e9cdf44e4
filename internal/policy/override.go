package policy

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"limitd/algo"
)

// Ineffective says why an override of a rule would limit no call with that key, or returns "".
// ban says that it has a zero limit.
func (d *Document) Ineffective(r *Rule, key []byte, ban bool) string {
	for _, other := range d.Budgets[r.Budget] {
		if d.Policies[other.Policy].ineffective(other, key, ban) == "" {
			return ""
		}
	}
	return d.Policies[r.Policy].ineffective(r, key, ban)
}

func (p *Policy) ineffective(r *Rule, key []byte, ban bool) string {
	var pl Plan
	pl.normalise(p, SplitKey(FormatKey(key)), true)
	for i, v := range pl.values {
		if v.rough {
			pl.values[i] = value{}
		}
	}
	possible := func(all []matcher) bool {
		return !slices.ContainsFunc(all, func(m matcher) bool {
			return len(pl.values[m.attr].text) > 0 && firstMismatch([]matcher{m}, pl.values) >= 0
		})
	}
	switch {
	case r.Mode != Enforce:
		return "rule " + r.Name + " is in " + r.Mode.String() + " mode"
	case p.exempt.holds(pl.values):
		return "this key is exempt"
	case r.unless.holds(pl.values) || r.when != nil && !slices.ContainsFunc(r.when, possible):
		return "the conditions of rule " + r.Name + " exclude this key"
	case !ban && !r.rolledOut(key):
		return "this key is outside the rollout of rule " + r.Name
	}
	return ""
}

// Rekeyed reports whether the next version of the policy, which may be nil, can lift an override.
func (p *Policy) Rekeyed(next *Policy) bool {
	return slices.ContainsFunc(p.Rules, func(r *Rule) bool {
		return !slices.ContainsFunc(next.heirs(r), func(heir *Rule) bool { return heir.keyShape == r.keyShape })
	})
}

// Lifts reports whether the next version of the policy ignores an override that is listed
// with that rule and key.
func (p *Policy) Lifts(next *Policy, rule, key string) bool {
	r, err := p.Rule(rule)
	if err != nil {
		return false
	}
	attrs := SplitKey(key)
	for _, a := range p.subnetsAsAddresses(attrs) {
		if next == nil || next.TypeOf(string(a.Name)) != p.TypeOf(string(a.Name)) {
			return true
		}
	}
	for _, a := range attrs {
		i, plain := p.index[string(a.Name)]
		if plain && slices.Contains(a.Value, ':') && p.attrs[i].bits != next.attrs[next.index[string(a.Name)]].bits {
			return true // IPv6 is counted by another prefix
		}
	}
	return !slices.ContainsFunc(next.heirs(r), func(heir *Rule) bool { return heir.keyedBy(attrs) })
}

// MayStrand reports whether the next version of the policy, which may be nil, can strand credits.
func (p *Policy) MayStrand(next *Policy) bool {
	return slices.ContainsFunc(p.Rules, func(r *Rule) bool {
		return r.TakesCredits() && !slices.ContainsFunc(next.heirs(r), func(heir *Rule) bool { return heir.keyShape == r.keyShape && heir.TakesCredits() })
	})
}

// Strands is Lifts for credits, which also need a fixed limit.
func (p *Policy) Strands(next *Policy, rule, key string) bool {
	r, err := p.Rule(rule)
	return err == nil && (p.Lifts(next, rule, key) || !slices.ContainsFunc(next.heirs(r), (*Rule).TakesCredits))
}

// TiersLosingCredits returns the tiers of a rule that take credits, but have several fixed limits
// or none in the next version of the policy. "" is the default tier.
func (r *Rule) TiersLosingCredits(next *Policy) []string {
	heirs := next.heirs(r)
	tiers := slices.AppendSeq([]string{""}, maps.Keys(r.tiers))
	for _, heir := range heirs {
		tiers = slices.AppendSeq(tiers, maps.Keys(heir.tiers))
	}
	slices.Sort(tiers)
	return slices.DeleteFunc(slices.Compact(tiers), func(tier string) bool {
		takes := func(rule *Rule) bool { return SoleFixed(rule.LimitsOf([]byte(tier))) != nil }
		return !takes(r) || slices.ContainsFunc(heirs, takes)
	})
}

// Hides returns the scopes under which the document lists totals and the next one does not, each
// with a rule that has it.
func (d *Document) Hides(next *Document) map[string]*Rule {
	hidden := d.scopes()
	for scope := range next.scopes() {
		delete(hidden, scope)
	}
	return hidden
}

// Rekeying is a rule and its next version, which still lists its totals, but counts under other keys.
type Rekeying struct{ Old, New *Rule }

// Abandons reports whether the old rule counts under a key of its scope, and the new one may not.
// Only adding or removing the last alternatives of by is sure to leave other callers their key.
func (r Rekeying) Abandons(key []byte) bool {
	alike := slices.EqualFunc(strings.Split(r.Old.keyShape, ","), strings.Split(r.New.keyShape, ","), func(a, b string) bool {
		return strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
	})
	return r.Old.Fits(key) && (!alike || r.New.ScopeHash != r.Old.ScopeHash || !r.New.Fits(key))
}

// Rekeyings returns the scopes whose key the next document changes, or that it leaves for a budget.
func (d *Document) Rekeyings(next *Document) map[string]Rekeying {
	now, changed := next.scopes(), map[string]Rekeying{}
	for scope, old := range d.scopes() {
		if heir := now[scope]; heir != nil && (heir.keyShape != old.keyShape || scope == string(old.Scope) && scope != string(heir.Scope)) {
			changed[scope] = Rekeying{Old: old, New: heir}
		}
	}
	return changed
}

// scopes returns a rule for each scope under which the document lists totals.
func (d *Document) scopes() map[string]*Rule {
	all := map[string]*Rule{}
	for _, name := range d.Names() {
		for _, r := range d.Policies[name].Rules {
			all[string(r.Scope)], all[string(r.OwnScope)] = cmp.Or(d.byScope[string(r.Scope)], r), r
		}
	}
	return all
}

// LosesKeep reports whether the next version of the policy, which may be nil, has the rule without its keep.
func (r *Rule) LosesKeep(next *Policy) bool {
	has := func(keep bool) bool {
		return slices.ContainsFunc(next.Rules, func(heir *Rule) bool {
			return (heir.Name == r.Name || heir.ScopeHash == r.ScopeHash) && (heir.Keep > 0) == keep
		})
	}
	return r.Keep > 0 && next != nil && has(false) && !has(true)
}

// ChangesPeriod reports whether the next version of the policy, which may be nil, replaces a calendar
// limit of some tier with one that has other counters. If it does so only by adding a tier, whose
// callers have had the default's limits, it returns that tier's name.
func (r *Rule) ChangesPeriod(next *Policy) (newTier string, changes bool) {
	lacksOneOf := func(have, want []algo.Identity) bool {
		return slices.ContainsFunc(want, func(id algo.Identity) bool { return !slices.Contains(have, id) })
	}
	for _, heir := range next.heirs(r) {
		for _, tier := range slices.Concat(r.tierNames(), heir.tierNames()) {
			old, now := r.calendars(r.LimitsOf([]byte(tier))), heir.calendars(heir.LimitsOf([]byte(tier)))
			if !lacksOneOf(old, now) || !lacksOneOf(now, old) {
				continue
			}
			if slices.Contains(r.tierNames(), tier) {
				return "", true
			}
			newTier, changes = tier, true
		}
	}
	return newTier, changes
}

// calendars returns the identities of the counters of the calendar limits among the rule's limits.
func (r *Rule) calendars(limits []algo.Limit) (all []algo.Identity) {
	for _, l := range limits {
		if id, err := algo.ReadIdent(l.Ident()); err == nil && l.Dated() {
			id.Cycle = id.Cycle || r.Anchor != "" && (l.Monthly() || l.Yearly())
			all = append(all, id)
		}
	}
	return all
}

// Forgotten returns the attributes of the policy that its next version, which may be nil, does not use.
func (p *Policy) Forgotten(next *Policy) []string {
	return slices.DeleteFunc(p.AttributeNames(), func(name string) bool { return next != nil && next.TypeOf(name) != "" })
}

// heirs returns the rules that have the scope of an earlier rule, and are enforced if it was.
func (p *Policy) heirs(old *Rule) (rules []*Rule) {
	for _, r := range cmp.Or(p, &Policy{}).Rules {
		if r.ScopeHash == old.ScopeHash && (r.Mode == Enforce || old.Mode != Enforce) {
			rules = append(rules, r)
		}
	}
	return rules
}
