package policy

import (
	"fmt"
	"slices"

	"limitd/algo"
)

// Two things take the place of matching rules: another rule's replaces, and a limit that
// an Envoy descriptor brings.

// checkReplaces verifies that a rule's replaces names other rules of its policy.
func (p *Policy) checkReplaces(r *Rule, n node) {
	for _, name := range r.replaces {
		if other, err := p.Rule(name); err != nil {
			n.fail("%v", err)
		} else if other == r || slices.Contains(other.replaces, r.Name) {
			n.fail("a rule cannot replace itself or a rule that replaces it; remove %q", name)
		}
	}
}

// Yield drops the steps that the enforced rules of a plan of the same call replace.
func (pl *Plan) Yield(to *Plan) {
	if len(to.replaces) > 0 {
		pl.Steps = slices.DeleteFunc(pl.Steps, func(s Step) bool { return slices.Contains(to.replaces, s.Rule.Name) })
	}
}

// replace applies the plan's own replaces.
func (pl *Plan) replace(explain bool) {
	if !explain {
		pl.Yield(pl)
		return
	}
	for i := range pl.Steps {
		if s := &pl.Steps[i]; s.Skipped == "" && slices.Contains(pl.replaces, s.Rule.Name) {
			s.Skipped = "another matching rule replaces it"
		}
	}
}

// ownLimitRule is not a valid name, so no rule of a document shares its counters.
const ownLimitRule = "(descriptor)"

// makeOwn plans a call that brings its limit. All of its attributes form the key.
func (pl *Plan) makeOwn(q *Request) error {
	l, err := algo.Parse(q.OwnLimit)
	if err != nil {
		return fmt.Errorf("limit %w", err)
	}
	p := pl.policy
	r := &Rule{Terms: Terms{Cost: -1}, Policy: p.Name, Name: ownLimitRule, MaxCost: -1, Scope: scope(p.Name, ownLimitRule)}
	key := slices.Clone(r.Scope)
	for _, a := range q.Attrs {
		if i, used := p.index[string(a.Name)]; used {
			a.Value = pl.values[i].text
		}
		key = appendField(appendField(key, a.Name), a.Value)
	}
	pl.Steps = append(pl.Steps, Step{Rule: r, Key: key, Limits: []algo.Limit{l}, Cost: q.Cost})
	return nil
}
