package policy

import "slices"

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
	pl.normalise(p, splitKey(FormatKey(key)), true)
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
