package limiter

import (
	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
)

// A refund and a cost under charge = "always" are recorded even if the call is denied, so such
// a denial needs a round. So is a forced cost if the call has several items, because the
// others must not undo a report.

// spent reports whether an enforced step of the check has a cost that is recorded whatever the answer.
func (s *step) spent(k *PolicyCheck) bool {
	if s.Mode != policy.Enforce || s.peek || s.banned || s.Cost == 0 || len(s.limits) == 0 {
		return false
	}
	return s.Cost < 0 || s.Rule.Charge == policy.ChargeAlways || s.Rule.Charge == policy.ChargeForce && len(k.Items) > 1
}

// anySpent reports whether the check in r.steps would write even if it is denied.
func (r *round) anySpent(c *Call) bool {
	for i := range r.steps {
		if r.steps[i].spent(c.Body.Check) {
			return true
		}
	}
	return false
}

// recordDenied records the spent costs of a denied check, and the denial under its ID. A cost
// that cannot be stored is dropped, because a gateway would admit an error.
func (r *round) recordDenied(c *Call, digest [16]byte) {
	if r.turn.Version < fsm.VersionAlways || !r.anySpent(c) {
		return
	}
	r.atomically(c, func() {
		for i := range r.steps {
			if s := &r.steps[i]; s.spent(c.Body.Check) {
				changes := c.changes
				r.atomically(c, func() { r.recordStep(c, s) })
				c.fail(OK, "")
				c.changes = c.changes || changes
			}
		}
		c.Body.Check.Recorded = c.changes
		r.summarise(c, func(s *step) *Result { return &s.before })
		if len(c.ID) > 0 && c.changes {
			r.rememberCheck(c, digest)
		}
	})
}

// recordStep records a step's cost past its limits, and updates s.before for the new usage.
func (r *round) recordStep(c *Call, s *step) {
	after := unlimited
	for i := 0; i < len(s.limits) && c.Status == OK; i++ {
		l, v := &s.limits[i], algo.Verdict{}
		_, left := r.charge(c, s.key, l, s.Cost, 0, s.Cost > 0, &v)
		if s.Cost > 0 {
			r.blockIfExhausted(c, s.key, &s.Rule.Terms, left)
		}
		r.note(&after, s, l, &v)
	}
	denial := s.before
	switch {
	case c.Status != OK:
	case denial.Allowed:
		s.before = after
	default:
		r.peekStep(s)         // the wait has grown
		if s.before.Allowed { // after a refund of the same call
			s.before = denial
		}
	}
}
