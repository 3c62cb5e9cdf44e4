package listing

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/rule"
	"limitd/limiter/internal/state"
)

// RuleState says how one rule treats a call.
type RuleState struct {
	Rule         string       `json:"rule"`
	Mode         string       `json:"mode"`
	Result       string       `json:"result"` // allow, deny or skip
	Reason       string       `json:"reason"` // of a skipped rule: why
	Key          string       `json:"key"`
	Cost         int64        `json:"cost"`
	RetryAfterMS int64        `json:"retry_after_ms"`
	Limits       []LimitState `json:"limits"`
	Notes        []string     `json:"notes"` // override, block, gap, failure ratio and load
}

// LimitState is the usage of one limit.
type LimitState struct {
	Limit        string `json:"limit"`
	Capacity     int64  `json:"capacity"`
	Remaining    int64  `json:"remaining"`
	Held         int64  `json:"held"`
	ResetAfterMS int64  `json:"reset_after_ms"`
}

// maxAhead keeps the sum of the costs of all rules from overflowing.
const maxAhead = math.MaxInt64 / (2 * policy.MaxRules)

// Explain says how each rule of a policy treats a call with a cost.
func (ls *Lister) Explain(p *policy.Policy, attrs []policy.Attr, cost int64) ([]RuleState, error) {
	var plan policy.Plan
	if err := plan.Make(p, policy.Request{Attrs: attrs, Cost: cost, Explain: true}); err != nil {
		return nil, err
	}
	rules := []RuleState{}
	var banned call.Result
	if ls.bans.Match(&banned, p, attrs, true) {
		rules = append(rules, RuleState{
			Mode: policy.Enforce.String(), Result: "deny", Reason: banned.Reason.String(), Key: policy.FormatKey(banned.Key),
			RetryAfterMS: state.Millis(banned.RetryAfter), Limits: []LimitState{}, Notes: []string{"a ban denies the call, whatever the rules say"},
		})
	}
	charged := map[string]int64{} // rules of one budget must fit together
	for i := range plan.Steps {
		s := &rule.Step{Step: &plan.Steps[i]}
		for j := range plan.Waived {
			if waived := (&rule.Step{Step: &plan.Waived[j]}); waived.Rule == s.Rule && ls.rules.PeekWaived(waived) {
				s = waived
			}
		}
		rules = append(rules, ls.explainStep(s, charged))
	}
	ls.tx.Listed += 4 * len(rules)
	return rules, nil
}

// explainStep decides a step after the costs that are charged to each key, and adds its own.
func (ls *Lister) explainStep(s *rule.Step, charged map[string]int64) RuleState {
	if s.Skipped != "" {
		return RuleState{Rule: s.Rule.Name, Mode: s.Mode.String(), Result: "skip", Reason: s.Skipped, Limits: []LimitState{}, Notes: []string{}}
	}
	s.Ahead = charged[string(s.Key)]
	ls.rules.Resolve(s)
	ls.rules.Peek(s)
	charged[string(s.Key)] += min(s.Cost, maxAhead)
	result := "deny"
	if s.Before.Allowed {
		result = "allow"
	}
	return RuleState{
		Rule: s.Rule.Name, Mode: s.Mode.String(), Result: result, Reason: s.Before.Reason.String(), Key: policy.FormatKey(s.Key),
		Cost: s.Cost, RetryAfterMS: state.Millis(s.Before.RetryAfter), Limits: ls.limitStates(s), Notes: ls.notes(s),
	}
}

func (ls *Lister) limitStates(s *rule.Step) []LimitState {
	all := []LimitState{}
	for i := range s.InForce {
		l := &s.InForce[i]
		v := ls.ledger.Peek(&s.Account.Account, l, 0)
		all = append(all, LimitState{
			Limit: l.String(), Capacity: v.Limit, Remaining: v.Remaining,
			Held: ls.counters.Held(s.CounterKey, l.HeldIdent()).Units, ResetAfterMS: state.Millis(v.ResetAfter),
		})
	}
	return all
}

func (ls *Lister) notes(s *rule.Step) []string {
	r, now, stored, notes := s.Rule, ls.tx.Now, ls.rules.Conditions(s), []string{}
	add := func(when bool, format string, args ...any) {
		if when {
			notes = append(notes, fmt.Sprintf(format, args...))
		}
	}
	seconds := func(ns int64) time.Duration { return time.Duration(algo.CeilSeconds(max(0, ns))) * time.Second }
	add(s.Lifted, "an override lifts the limits")
	add(s.OverrideUntil == record.Forever, "override has no expiry")
	for i := range s.InForce {
		credits, _ := ls.ledger.Credits(&s.Account.Account, &s.InForce[i])
		add(credits > 0, "%d credits are left", credits)
	}
	add(s.OverrideUntil > 0 && s.OverrideUntil < record.Forever, "override expires in %v", seconds(min(s.OverrideUntil-now, policy.MaxDuration)))
	add(r.MaxCost >= 0 && s.Cost > r.MaxCost, "cost is above max_cost = %d", r.MaxCost)
	add(r.Charge == policy.ChargeForce && s.Cost > 0 && !s.ZeroOverride, `charge = "force" admits any cost above 0`)
	add(stored.AttemptOpen, "an attempt is still open")
	add(r.Block != nil && stored.Block.Count > 0, "block %d has %v left", stored.Block.Count, seconds(stored.Block.Until-now))
	add(r.Gaps != nil && stored.Gap.Count > 0, "gap %d has %v left", stored.Gap.Count, seconds(stored.Gap.Until-now))
	var total, failed int64
	for _, o := range stored.Outcomes {
		if o.Expiry > now {
			total += o.Total
			failed += o.Failed
		}
	}
	add(r.Ratio.Window > 0, "%d of %d outcomes failed", failed, total)
	if r.Shed != nil {
		signal := stored.Signal
		add(signal.At == 0, "signal %s has reported no load", r.Shed.Signal)
		add(signal.At != 0, "priority %d; signal %s reported load %g, %v ago", s.Priority, r.Shed.Signal, float64(signal.Load)/1e6, seconds(now-signal.At))
	}
	return notes
}

// BudgetState is the usage of one limit of a budget.
type BudgetState struct {
	Budget   string   `json:"budget"`
	Policies []string `json:"policies"`
	LimitState
}

// Budgets returns the budgets that all callers share.
func (ls *Lister) Budgets() []BudgetState {
	all := []BudgetState{}
	budgets := ls.documents.Current().Budgets
	for _, name := range slices.Sorted(maps.Keys(budgets)) {
		byLimit := map[string]*BudgetState{}
		for _, r := range budgets[name] {
			if !r.Global() || r.Mode != policy.Enforce {
				continue
			}
			s := &rule.Step{Step: &policy.Step{Rule: r, Key: r.Scope, Limits: r.Limits}}
			ls.rules.Resolve(s)
			for _, usage := range ls.limitStates(s) {
				b := cmp.Or(byLimit[usage.Limit], &BudgetState{Budget: name, LimitState: usage})
				b.Policies = append(b.Policies, r.Policy)
				byLimit[usage.Limit] = b
			}
		}
		for _, limit := range slices.Sorted(maps.Keys(byLimit)) {
			all = append(all, *byLimit[limit])
		}
	}
	return all
}
