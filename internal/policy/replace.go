package policy

import (
	"fmt"
	"math/big"
	"slices"

	"limitd/algo"
)

// Two things take the place of matching rules: another rule's replaces, and a limit that
// an Envoy descriptor brings.

// checkReplaces verifies that replaces names other rules of the policy. It drops the names
// that close a cycle, in which matching rules would remove each other.
func (c *compiler) checkReplaces(items []node) {
	rules, index := c.policy.Rules, map[string]int{}
	var names []string
	for i, r := range rules {
		index[r.Name], names = i, append(names, r.Name)
	}
	reach := make([]big.Int, len(rules)) // bit j of i: rule i leads to rule j
	for i, r := range rules {
		for _, name := range r.replaces {
			if j, known := index[name]; known {
				reach[i].SetBit(&reach[i], j, 1)
			} else {
				items[i].get("replaces").unknown("rule", name, names)
			}
		}
	}
	for via := range rules {
		for i := 0; i < len(rules) && reach[via].Sign() != 0; i++ {
			if reach[i].Bit(via) == 1 {
				reach[i].Or(&reach[i], &reach[via])
			}
		}
	}
	for i, r := range rules {
		r.replaces = slices.DeleteFunc(r.replaces, func(name string) bool {
			j, known := index[name]
			cycle := known && reach[j].Bit(i) == 1
			if cycle {
				items[i].get("replaces").into(&c.doc.Unsafe).fail("a rule cannot replace itself, directly or through a cycle of others; remove %q or another name of the cycle", name)
			}
			return cycle
		})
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
		s := &pl.Steps[i]
		if s.limits() && s.Rule.Charge.Spent() {
			r.Charge = ChargeAlways // under force, the limit would not deny
		}
		pl.waive(s)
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
