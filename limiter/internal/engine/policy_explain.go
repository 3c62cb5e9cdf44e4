package engine

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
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

// Millis rounds a wait up to milliseconds. algo.Never stays -1.
func Millis(ns int64) int64 {
	if ns == algo.Never {
		return -1
	}
	return ns/1e6 + min(1, ns%1e6)
}

// maxAhead keeps the sum of the costs of all rules from overflowing.
const maxAhead = math.MaxInt64 / (2 * policy.MaxRules)

// explain takes the cost, and replies with a RuleState for each rule.
func (r *Round) explain(_ *Call, p *policy.Policy, args [][]byte, attrs []policy.Attr) (Reply, error) {
	cost, err := strconv.ParseUint(string(args[0]), 10, 63)
	if err != nil {
		return Reply{}, fmt.Errorf("COST must be 0 or more, not %.24q", args[0])
	}
	var plan policy.Plan
	if err := plan.Make(p, policy.Request{Attrs: attrs, Cost: int64(cost), Explain: true}); err != nil {
		return Reply{}, err
	}
	rules := []RuleState{}
	if caller := []Item{{Attrs: attrs, printed: true}}; r.findBans(p, caller) {
		ban := &caller[0].ban
		rules = append(rules, RuleState{
			Mode: policy.Enforce.String(), Result: "deny", Reason: ban.Reason.String(), Key: policy.FormatKey(ban.Key),
			RetryAfterMS: Millis(ban.RetryAfter), Limits: []LimitState{}, Notes: []string{"a ban denies the call, whatever the rules say"},
		})
	}
	charged := map[string]int64{} // rules of one budget must fit together
	for i := range plan.Steps {
		s := &step{Step: &plan.Steps[i]}
		for j := range plan.Waived {
			if waived := (&step{Step: &plan.Waived[j]}); waived.Rule == s.Rule && r.peekWaived(waived) {
				s = waived
			}
		}
		x := RuleState{Rule: s.Rule.Name, Mode: s.Mode.String(), Result: "skip", Reason: s.Skipped, Limits: []LimitState{}, Notes: []string{}}
		if s.Skipped == "" {
			r.resolve(s)
			s.ahead = charged[string(s.Key)]
			r.peekStep(s)
			charged[string(s.Key)] += min(s.Cost, maxAhead)
			if x.Result = "deny"; s.before.Allowed {
				x.Result = "allow"
			}
			x.Reason, x.Key, x.Cost, x.RetryAfterMS = s.before.Reason.String(), policy.FormatKey(s.Key), s.Cost, Millis(s.before.RetryAfter)
			x.Limits, x.Notes = r.usage(s), r.notes(s)
		}
		rules = append(rules, x)
	}
	r.tx.Listed += 4 * len(rules)
	return jsonReply(rules), nil
}

func (r *Round) usage(s *step) []LimitState {
	all := []LimitState{}
	for i := range s.limits {
		l := &s.limits[i]
		v := r.ledger.Peek(&s.Account, l, 0)
		all = append(all, LimitState{l.String(), v.Limit, v.Remaining, r.counters.Held(s.CounterKey, l.HeldIdent()).Units, Millis(v.ResetAfter)})
	}
	return all
}

func (r *Round) notes(s *step) []string {
	rule, notes := s.Rule, []string{}
	add := func(when bool, format string, args ...any) {
		if when {
			notes = append(notes, fmt.Sprintf(format, args...))
		}
	}
	seconds := func(ns int64) time.Duration { return time.Duration(algo.CeilSeconds(max(0, ns))) * time.Second }
	add(s.unlimited, "an override lifts the limits")
	add(s.overrideUntil == forever, "override has no expiry")
	for i := range s.limits {
		credits, _ := r.ledger.Credits(&s.Account, &s.limits[i])
		add(credits > 0, "%d credits are left", credits)
	}
	add(s.overrideUntil > 0 && s.overrideUntil < forever, "override expires in %v", seconds(min(s.overrideUntil-r.tx.Now, policy.MaxDuration)))
	add(rule.MaxCost >= 0 && s.Cost > rule.MaxCost, "cost is above max_cost = %d", rule.MaxCost)
	add(rule.Charge == policy.ChargeForce && s.Cost > 0 && !s.banned, `charge = "force" admits any cost above 0`)
	add(rule.Gaps != nil && rule.Charge == policy.ChargeFailure && r.attemptWait(s) > 0, "an attempt is still open")
	block, gap := r.penalty(s.CounterKey, record.BlockSubkey), r.penalty(s.CounterKey, record.GapSubkey)
	add(rule.Block != nil && block.Count > 0, "block %d has %v left", block.Count, seconds(block.Until-r.tx.Now))
	add(rule.Gaps != nil && gap.Count > 0, "gap %d has %v left", gap.Count, seconds(gap.Until-r.tx.Now))
	var total, failed int64
	for _, o := range r.outcomes(s.CounterKey) {
		if o.Expiry > r.tx.Now {
			total, failed = total+o.Total, failed+o.Failed
		}
	}
	add(rule.Ratio.Window > 0, "%d of %d outcomes failed", failed, total)
	if rule.Shed != nil {
		level, at := r.load(rule.Shed.Signal)
		add(at == 0, "signal %s has reported no load", rule.Shed.Signal)
		add(at != 0, "priority %d; signal %s reported load %g, %v ago", s.Priority, rule.Shed.Signal, float64(level)/1e6, seconds(r.tx.Now-at))
	}
	return notes
}

// BudgetState is the usage of one limit of a budget.
type BudgetState struct {
	Budget   string   `json:"budget"`
	Policies []string `json:"policies"`
	LimitState
}

// Budgets returns, from this node's state, the budgets that all callers share.
func (e *Engine) Budgets(now int64) []BudgetState {
	r, all := e.reader(now), []BudgetState{}
	budgets := r.document().Budgets
	for _, name := range slices.Sorted(maps.Keys(budgets)) {
		byLimit := map[string]*BudgetState{}
		for _, rule := range budgets[name] {
			if !rule.Global() || rule.Mode != policy.Enforce {
				continue
			}
			s := &step{Step: &policy.Step{Rule: rule, Key: rule.Scope, Limits: rule.Limits}}
			r.resolve(s)
			for _, state := range r.usage(s) {
				b := cmp.Or(byLimit[state.Limit], &BudgetState{Budget: name, LimitState: state})
				byLimit[state.Limit], b.Policies = b, append(b.Policies, rule.Policy)
			}
		}
		for _, limit := range slices.Sorted(maps.Keys(byLimit)) {
			all = append(all, *byLimit[limit])
		}
	}
	return all
}
