package rule

import (
	"errors"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
)

// ErrOverdrawn says that Charge has denied a step that Peek had admitted. Several steps of the
// call share a counter, and they fit one by one but not together. The denial is in s.After.
var ErrOverdrawn = errors.New("the rules of the call do not fit their shared counter together")

// Charge records a peeked step of an admitted call, and sets s.After. An optional step that would
// have denied is not charged, but still learns the outcome of the call's hold.
//
// h is that hold, or nil. If the rule charges at the commit, Charge only sets units aside, adds a
// claim for them to h, and reports deferred.
func (r *Rules) Charge(s *Step, h *record.Hold, o ledger.Options) (deferred bool, err error) {
	terms := &s.Rule.Terms
	deferred = h != nil && s.Before.Allowed && terms.Charge.Deferred()
	var claimed []record.HeldLimit
	switch {
	case deferred:
		claimed, err = r.reserve(s, h, o)
	case s.Before.Allowed:
		claimed, err = r.chargeNow(s, h, o)
	default:
		claimed, err = r.passOver(s, h, o)
	}
	if err != nil {
		return false, err
	}
	learnsOutcome := terms.ResetOnSuccess || terms.Ratio.Window > 0
	if h != nil && (deferred || claimed != nil || learnsOutcome) {
		cl := record.Claim{Terms: *terms, Key: s.Key, Units: s.Cost, Optional: s.Mode != policy.Enforce, Limits: claimed, Origin: s.Origin()}
		if !deferred {
			cl.Charge = policy.ChargeNow
		}
		h.Claims = append(h.Claims, cl)
	}
	return deferred, nil
}

// reserve sets a step's cost aside on all of its limits.
func (r *Rules) reserve(s *Step, h *record.Hold, o ledger.Options) (claimed []record.HeldLimit, _ error) {
	s.After = call.NoLimit
	for i := range s.InForce {
		held, err := r.reserveLimit(s, &s.InForce[i], h, o)
		if err != nil {
			return nil, err
		}
		claimed = append(claimed, held)
	}
	for i := range s.Counting {
		held, err := r.hold(s, &s.Counting[i], s.Cost, h, o)
		if err != nil {
			return nil, err
		}
		held.Counting = true
		claimed = append(claimed, held)
	}
	terms := &s.Rule.Terms
	if terms.OneAttempt() { // its gap starts only if the attempt fails
		return r.holdAttempt(s, claimed, h, o)
	}
	if s.Cost > 0 {
		return claimed, r.startGap(&s.Account, terms, o)
	}
	return claimed, nil
}

// reserveLimit sets a step's cost aside on one limit, if it still fits.
func (r *Rules) reserveLimit(s *Step, l *algo.Limit, h *record.Hold, o ledger.Options) (record.HeldLimit, error) {
	cost := s.CostFor(l)
	v := r.ledger.Peek(&s.Account.Account, l, cost)
	if !v.Allowed {
		s.Merge(&s.After, l, &v, r.tx.Date())
		return record.HeldLimit{}, ErrOverdrawn
	}
	v.Remaining -= cost
	s.Merge(&s.After, l, &v, r.tx.Date())
	return r.hold(s, l, cost, h, o)
}

// chargeNow charges a step's cost at once. With a hold, it returns the limits that the settlement
// still concerns: permits, which are always held, and limits that a success resets.
func (r *Rules) chargeNow(s *Step, h *record.Hold, o ledger.Options) (claimed []record.HeldLimit, _ error) {
	s.After = call.NoLimit
	terms := &s.Rule.Terms
	for i := range s.InForce {
		l := &s.InForce[i]
		if h != nil && l.Algorithm == algo.Concurrent {
			permits, err := r.reserveLimit(s, l, h, o)
			if err != nil {
				return nil, err
			}
			claimed = append(claimed, permits)
			continue
		}
		if h != nil && terms.ResetOnSuccess {
			claimed = append(claimed, record.HeldLimit{Limit: *l})
		}
		if err := r.chargeStepLimit(s, l, o); err != nil {
			return nil, err
		}
	}
	if err := r.countStep(s, s.Cost, o); err != nil {
		return nil, err
	}
	if s.Cost > 0 {
		return claimed, r.startGap(&s.Account, terms, o)
	}
	return claimed, nil
}

// chargeStepLimit charges a step's cost to one limit, and blocks the key if that uses the limit up.
func (r *Rules) chargeStepLimit(s *Step, l *algo.Limit, o ledger.Options) error {
	terms, cost := &s.Rule.Terms, s.CostFor(l)
	var v algo.Verdict
	left, err := r.chargeLimit(&s.Account, l, cost, terms.Charge == policy.ChargeForce && cost > 0, o, &v)
	s.Merge(&s.After, l, &v, r.tx.Date())
	if err == nil && cost > 0 {
		err = r.blockIfExhausted(&s.Account, terms, left, o)
	}
	if err == nil && !v.Allowed {
		return ErrOverdrawn
	}
	return err
}

// passOver handles an optional step that would have denied the call. With a hold, it returns the
// limits that a success resets.
func (r *Rules) passOver(s *Step, h *record.Hold, o ledger.Options) (claimed []record.HeldLimit, err error) {
	if s.Rule.Charge == policy.ChargeAlways && s.Cost > 0 && !s.ZeroOverride {
		err = r.Record(s, o)
	}
	if h != nil && s.Rule.ResetOnSuccess {
		for _, l := range s.InForce {
			claimed = append(claimed, record.HeldLimit{Limit: l})
		}
	}
	return claimed, err
}

// Record charges the cost of a denied step past its limits, and updates s.Before for the new usage.
func (r *Rules) Record(s *Step, o ledger.Options) error {
	after, cost := call.NoLimit, s.DeniedCost()
	for i := range s.InForce {
		l := &s.InForce[i]
		var v algo.Verdict
		left, err := r.chargeLimit(&s.Account, l, cost, cost > 0, o, &v)
		if err == nil && s.Cost > 0 {
			err = r.blockIfExhausted(&s.Account, &s.Rule.Terms, left, o)
		}
		if err != nil {
			return err
		}
		s.Merge(&after, l, &v, r.tx.Date())
	}
	if err := r.countStep(s, cost, o); err != nil {
		return err
	}
	if s.Before.Allowed { // another step has denied the call
		s.Before = after
		return nil
	}
	denial := s.Before
	r.Peek(s)             // the wait has grown
	if s.Before.Allowed { // after a refund of the same call
		s.Before = denial
	}
	return nil
}

// countStep records a cost on the limits that only count.
func (r *Rules) countStep(s *Step, cost int64, o ledger.Options) error {
	if sole := policy.SoleFixed(s.Counting); cost < 0 && sole != nil && s.Credited == nil && s.Mode == policy.Enforce {
		s.Credited = sole.Ident() // the credits that it has spent come back, although none can be spent now
		_, err := r.chargeLimit(&s.Account, sole, cost, false, o, &algo.Verdict{})
		s.Credited = nil
		return err
	}
	for i := range s.Counting {
		if err := r.count(&s.Account, &s.Counting[i], cost, o); err != nil {
			return err
		}
	}
	return nil
}
