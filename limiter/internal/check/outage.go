package check

import (
	"slices"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
)

// The methods in this file answer a peeked check from a node's applied state while the cluster
// cannot decide it. That state may lack recent charges.

// AnswerFirmly denies the check only for a cause that holds whatever has been charged meanwhile:
// a ban, a block, a gap, or a cost that can never pass.
func (k *Checker) AnswerFirmly(c *call.Call) {
	k.Summarise(c, func(s *Step) *call.Result {
		x := &s.Before
		if !x.Allowed && (x.RetryAfter == algo.Never || x.Reason == policy.Blocked || s.InGap) {
			return x
		}
		return &call.NoLimit
	})
}

// AnswerByUsage denies the check if the applied state does. It leaves out concurrent limits,
// whose permits cannot be released during an outage.
func (k *Checker) AnswerByUsage(c *call.Call) {
	k.Summarise(c, func(s *Step) *call.Result {
		if s.Before.Allowed {
			return &call.NoLimit
		}
		rates := s.Step
		rates.InForce = slices.DeleteFunc(slices.Clone(s.InForce), func(l algo.Limit) bool { return l.Algorithm == algo.Concurrent })
		k.rules.Peek(&rates)
		return &rates.Before
	})
}

// Unbilled returns the units that the cluster would have added to totals for the check, given the
// answer that it has got instead. A hold counts with its estimate.
func (k *Checker) Unbilled(c *call.Call) (units uint64) {
	for i := range k.steps {
		s := &k.steps[i]
		if !k.Bills(s) {
			continue
		}
		if c.Verdict.Allowed {
			units += uint64(max(0, s.Cost))
		} else if s.recordedAnyway(c.Body.Check) {
			units += uint64(max(0, s.DeniedCost()))
		}
	}
	return units
}
