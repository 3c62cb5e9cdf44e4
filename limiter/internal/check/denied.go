package check

import (
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
)

// A refund and a cost under charge = "always" are recorded even if the call is denied, so such
// a denial needs a round. So is a forced cost if the call has several items, because the
// others must not undo a report.

// recordedAnyway reports whether the step has a cost that is recorded whatever the answer.
func (s *Step) recordedAnyway(q *call.PolicyCheck) bool {
	if s.Peek || s.ZeroOverride || s.Cost == 0 {
		return false
	}
	if !s.limiting() && s.Rule.Keep == 0 { // it has neither counters nor totals to record in
		return false
	}
	if s.Rule.Charge == policy.ChargeForce && len(q.Items) > 1 {
		return true
	}
	return s.Cost < 0 || s.Rule.Charge == policy.ChargeAlways
}

// limiting reports whether a denied call can change the step's counters.
func (s *Step) limiting() bool {
	return s.Mode == policy.Enforce && len(s.InForce)+len(s.Counting) > 0
}

// WritesIfDenied reports whether a peeked check has a cost that is recorded even if it is denied.
func (k *Checker) WritesIfDenied(c *call.Call) bool {
	for i := range k.steps {
		if k.steps[i].recordedAnyway(c.Body.Check) {
			return true
		}
	}
	return false
}

// recordDenied records the spent costs of a denied check, and the denial under its ID. A cost
// that cannot be stored is dropped, because a gateway would admit an error.
func (k *Checker) recordDenied(c *call.Call, digest [16]byte) error {
	if k.tx.Turn.Version < fsm.VersionAlways || !k.WritesIfDenied(c) {
		return nil
	}
	if len(c.ID) == 0 { // a denial has no hold by which a refund could name it
		k.options.Refundable = false
	}
	q, writes := c.Body.Check, k.tx.Writes()
	err := k.tx.Atomically(func() error {
		for i := range k.steps {
			k.recordStep(&k.steps[i], q)
		}
		q.Recorded = true // for the stored answer, which exists only if it is
		k.Summarise(c, before)
		if k.tx.Writes() != writes {
			return k.book(c, digest, idWanted)
		}
		return k.book(c, digest, idUnused)
	})
	q.Recorded = k.tx.Writes() != writes
	return err
}

func (k *Checker) recordStep(s *Step, q *call.PolicyCheck) {
	// An overdrawn second pass may have charged the step, and has been rolled back.
	s.due = 0
	s.heldUntil = 0
	s.Discard()
	if !s.recordedAnyway(q) {
		return
	}
	if s.limiting() && !k.tx.Try(func() error { return k.rules.Record(&s.Step, k.options) }) {
		s.Discard()
	}
	s.due = s.DeniedCost()
}
