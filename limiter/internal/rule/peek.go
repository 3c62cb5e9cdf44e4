package rule

import (
	"math"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
)

// signalRetry is the wait of a call that only a new signal can admit.
const signalRetry = int64(time.Second)

// Peek decides a resolved step without charging it, and sets s.Before.
func (r *Rules) Peek(s *Step) {
	s.Before = call.NoLimit
	if s.ZeroOverride {
		s.Merge(&s.Before, &s.InForce[0], &algo.Verdict{RetryAfter: algo.Never}, r.tx.Date())
		return
	}
	alreadySpent := s.Rule.Charge == policy.ChargeForce && s.Cost > 0 && !s.Peek
	if s.Cost < 0 || alreadySpent {
		return // both are always recorded
	}
	r.peekLimits(s)
	r.peekConditions(s)
}

func (r *Rules) peekLimits(s *Step) {
	rule := s.Rule
	for i := range s.InForce {
		l := &s.InForce[i]
		cost := min(s.CostFor(l), math.MaxInt64-s.Ahead) + s.Ahead
		if rule.Charge == policy.ChargeForce || (rule.Charge == policy.ChargeAlways && cost == 0) {
			cost = 1 // asks whether anything is left
		}
		v := r.ledger.Peek(&s.Account.Account, l, cost)
		if v.RetryAfter == algo.Never && rule.Adaptive != nil && s.OverrideUntil == 0 && cost <= rule.Adaptive.Max {
			v.RetryAfter = signalRetry // the limit may rise again
		}
		s.Merge(&s.Before, l, &v, r.tx.Date())
	}
}

// peekConditions applies what can deny a step besides its limits.
func (r *Rules) peekConditions(s *Step) {
	rule, now := s.Rule, r.tx.Now
	if rule.MaxCost >= 0 && s.Cost > rule.MaxCost {
		s.refuse(algo.Never, rule.Reason)
	}
	if rule.Shed != nil {
		if signal := r.signal(rule.Shed.Signal); rule.Shed.Denies(s.Priority, signal.Load, now-signal.At) {
			s.refuse(signalRetry, rule.Reason)
		}
	}
	if rule.Ratio.Window > 0 {
		s.refuse(rule.Ratio.Wait(r.outcomes(s.CounterKey), now), rule.Reason)
	}
	if rule.Gaps != nil {
		wait := max(0, r.penalty(s.CounterKey, record.GapSubkey).Until-now)
		s.refuse(wait, rule.Reason)
		s.InGap = wait > 0
		s.refuse(r.attemptWait(s), rule.Reason)
	}
	if rule.Block != nil {
		s.refuse(max(0, r.penalty(s.CounterKey, record.BlockSubkey).Until-now), policy.Blocked)
	}
}

// refuse denies the step for a cause other than a limit, unless wait is 0.
func (s *Step) refuse(wait int64, reason policy.Reason) {
	if wait == 0 {
		return
	}
	x := &s.Before
	wait = int64(max(uint64(wait), uint64(x.RetryAfter))) // as an unsigned number, algo.Never is the longest
	x.Verdict = algo.Verdict{Limit: max(0, x.Limit), RetryAfter: wait, ResetAfter: max(x.ResetAfter, wait)}
	x.Rule = s.Rule.Name
	x.Reason = reason
	x.Key = s.Key
}

// PeekWaived is for a rule of [policy.Plan.Waived], which does not limit the call. A zero override
// still denies it. If the key has one, PeekWaived resolves and peeks the step, and reports true.
func (r *Rules) PeekWaived(s *Step) bool {
	if !r.ReadOverride(s) || !s.ZeroOverride {
		return false
	}
	r.Resolve(s)
	r.Peek(s)
	return true
}

// Conditions is what is stored about a step besides its limits, for explanations.
type Conditions struct {
	Block, Gap  policy.Penalty
	AttemptOpen bool // a login attempt has not been settled, and the rule allows only one
	Outcomes    []policy.Outcomes
	Signal      record.Signal // that the rule sheds by; its At is 0 without a report
}

// Conditions reads those of a resolved step.
func (r *Rules) Conditions(s *Step) Conditions {
	c := Conditions{
		Block:       r.Block(s),
		Gap:         r.penalty(s.CounterKey, record.GapSubkey),
		AttemptOpen: r.attemptWait(s) > 0,
		Outcomes:    r.outcomes(s.CounterKey),
	}
	if s.Rule.Shed != nil {
		c.Signal = r.signal(s.Rule.Shed.Signal)
	}
	return c
}
