package policy

import (
	"math"
	"slices"
)

// Prospect is the step of the cheapest call of a caller whose attributes are only partly known.
type Prospect struct {
	Step
	Waived      bool // as in [Plan.Waived]
	Conditional bool // an unknown attribute may exclude the call
	OpenWhen    bool // it is Conditional because the attributes do not decide its `when`
	Replaceable bool // an unknown attribute may make another rule replace this one
	AnyTier     bool // the tier is unknown, and Step has none
	AnyPriority bool // the priority is unknown, and Step has the lowest
}

// chance says whether something holds, whatever the unknown attributes are.
type chance uint8

const (
	never chance = iota
	maybe
	surely
)

func (c condition) chance(values []value) chance {
	contradicts := func(m matcher) bool { return len(values[m.attr].text) > 0 && firstMismatch([]matcher{m}, values) >= 0 }
	switch {
	case c.holds(values):
		return surely
	case slices.ContainsFunc(c, func(all []matcher) bool { return !slices.ContainsFunc(all, contradicts) }):
		return maybe
	}
	return never
}

// Prospects returns one for each enforced rule that has a key for the attributes, unless they exclude it.
// They may be a printed key.
func (p *Policy) Prospects(attrs []Attr) (all []Prospect) {
	var pl Plan
	pl.normalise(p, attrs, true)
	for i, v := range pl.values {
		if v.rough {
			pl.values[i] = value{}
		}
	}
	if p.exempt.holds(pl.values) {
		return nil
	}
	replaced := map[string]chance{}
	for _, r := range p.Rules {
		applies := pl.chanceOf(r)
		if applies == never {
			continue
		}
		key, err := p.KeyOf(r, attrs)
		switch {
		case err == nil:
			x := pl.prospect(r, key)
			x.Conditional = applies == maybe
			x.OpenWhen = r.when != nil && r.when.chance(pl.values) == maybe
			all = append(all, x)
			if x.Waived {
				continue
			}
		case r.missing == missingSkip || r.rollout < million:
			applies = maybe
		}
		for _, name := range r.replaces {
			replaced[name] = max(replaced[name], applies)
		}
	}
	for i := range all {
		x := &all[i]
		x.Waived, x.Replaceable = x.Waived || replaced[x.Rule.Name] == surely, replaced[x.Rule.Name] == maybe
	}
	return all
}

// chanceOf says whether a rule is enforced, its conditions hold, and it is not skipped for lack of an attribute outside its key.
func (pl *Plan) chanceOf(r *Rule) chance {
	if r.Mode != Enforce {
		return never
	}
	applies := surely - r.unless.chance(pl.values)
	if r.when != nil {
		applies = min(applies, r.when.chance(pl.values))
	}
	if absent, _ := pl.fill(&Step{Rule: r}, &Request{Explain: true}); absent != nil && r.missing == missingSkip {
		applies = min(applies, maybe)
	}
	return applies
}

func (pl *Plan) prospect(r *Rule, key []byte) Prospect {
	x := Prospect{Step: Step{Rule: r, Key: key, Limits: r.Limits, Cost: r.Cost}, Waived: !r.rolledOut(key)}
	if r.tiers != nil {
		x.Tier = pl.values[r.tierBy].text
		x.Limits, x.AnyTier = r.LimitsOf(x.Tier), len(x.Tier) == 0
	}
	if r.Cost < 0 {
		x.Cost = 1
	}
	if r.CostAttribute != "" {
		if cost, absent, err := pl.number(r.costAttr, nil); absent == nil && err == nil {
			x.Cost = cost
		}
	}
	if r.Shed != nil {
		priority, absent, err := pl.number(r.Shed.attr, r.Shed.priorities)
		if x.Priority = priority; absent != nil || err != nil {
			x.Priority, x.AnyPriority = math.MaxInt64, true
		}
	}
	return x
}
