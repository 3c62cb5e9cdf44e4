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
			n.fail("%q: %v", name, err)
		} else if other == r || slices.Contains(other.replaces, r.Name) {
			n.fail("a rule cannot replace itself or a rule that replaces it; remove %q", name)
		}
	}
}

// Yield drops the steps that the enforced rules of a plan of the same call replace.
func (pl *Plan) Yield(to *Plan) {
	if len(to.replaces) == 0 {
		return
	}
	kept := pl.Steps[:0]
	for _, s := range pl.Steps {
		if slices.Contains(to.replaces, s.Rule.Name) {
			pl.waive(&s)
			if !pl.explain {
				continue
			}
			s.Skipped, s.err = "another matching rule replaces it", nil
		}
		kept = append(kept, s)
	}
	pl.Steps = kept
}

// limits reports whether the step is complete and enforced.
func (s *Step) limits() bool { return s.Mode == Enforce && s.err == nil && s.Skipped == "" }

// waive keeps the key of a step that is dropped. match has done that for the other steps.
func (pl *Plan) waive(s *Step) {
	if s.limits() {
		pl.Waived = append(pl.Waived, Step{Rule: s.Rule, Key: s.Key})
	}
}

// ownLimitRule is not a valid name, so no rule of a document shares its counters.
const ownLimitRule = "(descriptor)"

// makeOwn replaces the steps of a call that brings its limit. All of its attributes form the key.
func (pl *Plan) makeOwn(q *Request) error {
	l, err := algo.Parse(q.OwnLimit)
	if err != nil {
		return fmt.Errorf("limit %w", err)
	}
	p := pl.policy
	r := &Rule{Terms: Terms{Cost: -1}, Policy: p.Name, Name: ownLimitRule, MaxCost: -1, Scope: scope(p.Name, ownLimitRule)}
	for i := range pl.Steps {
		pl.waive(&pl.Steps[i])
	}
	key := slices.Clone(r.Scope)
	for _, a := range q.Attrs {
		if i, used := p.index[string(a.Name)]; used && pl.values[i].err == nil {
			a.Value = pl.values[i].text
		}
		key = appendField(appendField(key, a.Name), a.Value)
	}
	pl.replaces = pl.replaces[:0]
	pl.Steps = append(pl.Steps[:0], Step{Rule: r, Key: key, Limits: []algo.Limit{l}, Cost: q.Cost})
	return nil
}
