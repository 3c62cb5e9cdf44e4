package limiter

import (
	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
)

// A refund, and a cost under charge = "force" or "always", report what has happened already.
// They are recorded even if the call is denied, so such a denial needs a round.

// spent reports whether the step has a cost that is recorded whatever the answer.
func (s *step) spent() bool {
	return !s.peek && !s.banned && len(s.limits) > 0 && (s.Cost < 0 || s.Cost > 0 && s.Rule.Charge.Spent())
}

// anySpent reports whether the check in r.steps would write even if it is denied.
func (r *round) anySpent() bool {
	for i := range r.steps {
		if s := &r.steps[i]; s.Mode == policy.Enforce && s.spent() {
			return true
		}
	}
	return false
}

// recordDenied records the spent costs of a denied check, and the denial under its ID. A cost
// that cannot be stored is dropped, because a gateway would admit an error.
func (r *round) recordDenied(c *Call, digest [16]byte) {
	if r.turn.Version < fsm.VersionAlways || !r.anySpent() {
		return
	}
	r.atomically(c, func() {
		for i := range r.steps {
			if s := &r.steps[i]; s.Mode == policy.Enforce && s.spent() {
				r.optionally(c, true, func() { r.recordStep(c, s) })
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
