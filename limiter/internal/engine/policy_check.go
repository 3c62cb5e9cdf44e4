package engine

import (
	"fmt"
	"slices"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
	"limitd/mutant"
)

// A check runs in two passes over the rules that match, under one version of the document.
// The first only reads, so a denial writes nothing and any node can make it. The second
// charges and reserves. The exception is a cost that is recorded even by a denial.

// plan matches the items against a policy, unless that has been done. Callers plan before
// they queue, which keeps normalisation out of the rounds unless the document has changed.
func (c *Call) plan(p *policy.Policy) error {
	k := c.Body.Check
	if k.planned != p && p != nil {
		k.planned, k.planErr, k.unbannedAt = p, nil, 0
		for i := 0; i < len(k.Items) && k.planErr == nil; i++ {
			it := &k.Items[i]
			noHold := !c.Peek && !it.Peek && it.Cost >= 0 && !c.Reserves()
			k.planErr = it.plan.Match(p, policy.Request{Attrs: it.Attrs, Cost: it.Cost, NoHold: noHold, OwnLimit: it.OwnLimit})
		}
		for i := 0; i < len(k.Items) && k.planErr == nil; i++ {
			for j := range k.Items {
				k.Items[i].plan.Yield(&k.Items[j].plan)
			}
			k.planErr = k.Items[i].plan.Finish()
		}
	}
	return k.planErr
}

// policy returns a policy of the current document, or fails the call.
func (r *Round) policy(c *Call, name []byte) *policy.Policy {
	doc := r.usableDocument(c)
	p := doc.Policies[string(name)]
	switch {
	case doc.Err != nil:
	case p == nil && c.Op == Command: // the name may be a misplaced secret
		c.fail(NoPolicy, "ERR unknown policy. `limitd policy get` shows the policies")
	case p == nil:
		c.fail(NoPolicy, fmt.Sprintf("ERR unknown policy %.64q; not charged. `limitd policy get` shows the policies", name))
	}
	return p
}

func (r *Round) check(c *Call) {
	var digest [16]byte
	reserves := c.Reserves() && r.share == 0
	if len(c.ID) > 0 || reserves {
		digest = checkDigest(c)
	}
	var repeated bool
	var lapsed *storedCheck
	if len(c.ID) > 0 {
		repeated, lapsed = r.repeatCheck(c, digest)
	}
	if repeated || reserves && r.repeatReserve(c, digest) {
		return
	}
	r.peekCheck(c)
	r.noteSpending(c.Status == OK && (len(c.ID) > 0 || reserves) && c.Body.Check.planned.Refunds)
	if lapsed != nil && c.Status == OK && !r.retryLapsed(c, lapsed) {
		return
	}
	if c.Status == OK && c.Verdict.Allowed && !c.Peek {
		r.admit(c, reserves, digest)
	}
	if c.Status == OK && !c.Verdict.Allowed {
		r.recordDenied(c, digest)
	}
}

func (r *Round) checkLocally(c *Call) bool {
	r.peekCheck(c)
	if c.Status != OK {
		c.fail(OK, "") // an error may come from an old document
		return false
	}
	return !r.anySpent(c) && r.stands(&c.Verdict, c.Peek)
}

// admit charges a check that has passed the first pass. It may still deny it; see overdrawn.
func (r *Round) admit(c *Call, reserves bool, digest [16]byte) {
	var h *holdRecord
	if reserves {
		h = r.newHold(c, record.PolicySpace, digest)
		h.Charges = c.Body.Check.planned.OnExpiry == policy.ExpiryCharges
	}
	r.atomically(c, func() {
		charged := r.chargeCheck(c, h)
		if h != nil {
			r.createHold(c, h)
		}
		need := idUnused
		switch {
		case !charged && h == nil:
		case c.Body.Check.planned.OnError == policy.FailClosed:
			need = idRequired
		default: // an error would be answered by on_error, which would neither charge nor limit
			need = idWanted
		}
		r.book(c, digest, need)
	})
	if c.Status == overdrawn {
		c.Status = OK
	}
}

// peekCheck is the first pass. It leaves the matching rules in r.steps.
func (r *Round) peekCheck(c *Call) {
	k := c.Body.Check
	p := r.policy(c, k.Policy)
	if p == nil {
		return
	}
	banned := !r.knownUnbanned(k, p) && r.findBans(p, k.Items)
	invalid := c.plan(p)
	if k.unbannedAt = 0; !banned {
		k.unbannedAt = r.appliedAt
	}
	if invalid != nil && !banned { // some gateways admit a call that fails
		c.fail(Invalid, "ERR "+invalid.Error()+"; not charged")
		return
	}
	c.At, k.Version, k.Headers, r.steps = r.tx.Now, r.version, p.Headers, r.steps[:0]
	r.overridden, k.Recorded = r.overridden[:0], false
	for i := 0; i < len(k.Items) && invalid == nil; i++ {
		it := &k.Items[i]
		for j := range it.plan.Steps {
			r.steps = append(r.steps, step{Step: &it.plan.Steps[j], item: i, peek: c.Peek || it.Peek})
			s := &r.steps[len(r.steps)-1]
			if r.resolve(s); mutant.On("policy-versions-mixed") && j > 0 {
				r.previousLimits(p, s)
			}
			r.peekStep(s)
		}
		for j := range it.plan.Waived {
			if s := (step{Step: &it.plan.Waived[j], item: i}); r.peekWaived(&s) {
				r.steps = append(r.steps, s)
			}
		}
	}
	r.tx.Listed += len(r.steps) / 4
	if r.tx.Timing != AfterCommit && slices.ContainsFunc(r.steps, func(s step) bool { return s.Rule.Budget != "" }) {
		r.tx.Synchronously()
	}
	r.summarise(c, func(s *step) *Result { return &s.before })
}

// overdrawn is the status, within a round, of a check that the second pass denies: several
// of its steps share a counter, and they fit one by one but not together.
const overdrawn = Statuses

// chargeCheck is the second pass. h is nil for a call without a hold. It reports whether an
// enforced rule was charged: the others must not use up the call's ID.
func (r *Round) chargeCheck(c *Call, h *holdRecord) (charged bool) {
	for i := 0; i < len(r.steps) && c.Status == OK; i++ {
		s := &r.steps[i]
		s.after = s.before
		if s.peek {
			continue
		}
		writes := r.tx.Writes()
		if !r.optionally(c, s.Mode != policy.Enforce, func() { r.chargeStep(c, s, h) }) {
			s.Discard()
		}
		r.chargeLedger(s, h)
		charged = charged || s.Mode == policy.Enforce && r.tx.Writes() != writes
		if c.Status == overdrawn {
			s.before = s.after
			r.summarise(c, func(s *step) *Result { return &s.before })
			return false
		}
	}
	r.summarise(c, func(s *step) *Result { return &s.after })
	return charged
}

// summarise sets the answer of a check from a result of each step.
func (r *Round) summarise(c *Call, of func(*step) *Result) {
	k := c.Body.Check
	k.Hits = k.Hits[:0]
	for i := range k.Items {
		if k.Items[i].Result = unlimited; k.Items[i].plan.Exempt {
			k.Items[i].Reason = policy.Exempt
		}
		if k.Items[i].ban.Reason == policy.Banned {
			k.Items[i].Result = k.Items[i].ban
		}
	}
	for i := range r.steps {
		if s := &r.steps[i]; s.Mode == policy.Enforce {
			k.Items[s.item].merge(of(s))
		} else if !of(s).Allowed && len(k.Hits) < policy.MaxMatched {
			k.Hits = append(k.Hits, Hit{s.Rule.Name, s.Mode, s.Key})
		}
	}
	if c.concludeCheck(); !k.Allowed {
		k.Hits = k.Hits[:0]
	}
}

// A refund and a cost under charge = "always" are recorded even if the call is denied, so such
// a denial needs a round. So is a forced cost if the call has several items, because the
// others must not undo a report.

// recordedAnyway reports whether the step has a cost that is recorded whatever the answer.
func (s *step) recordedAnyway(k *PolicyCheck) bool {
	if s.peek || s.banned || s.Cost == 0 || !s.limiting() && s.Rule.Keep == 0 {
		return false
	}
	return s.Cost < 0 || s.Rule.Charge == policy.ChargeAlways || s.Rule.Charge == policy.ChargeForce && len(k.Items) > 1
}

// limiting reports whether a denied call can change the step's counters.
func (s *step) limiting() bool {
	return s.Mode == policy.Enforce && len(s.limits)+len(s.counting) > 0
}

// anySpent reports whether the check in r.steps would write even if it is denied.
func (r *Round) anySpent(c *Call) bool {
	for i := range r.steps {
		if r.steps[i].recordedAnyway(c.Body.Check) {
			return true
		}
	}
	return false
}

// recordDenied records the spent costs of a denied check, and the denial under its ID. A cost
// that cannot be stored is dropped, because a gateway would admit an error.
func (r *Round) recordDenied(c *Call, digest [16]byte) {
	if r.tx.Turn.Version < fsm.VersionAlways || !r.anySpent(c) {
		return
	}
	r.refundable = r.refundable && len(c.ID) > 0 // a denial has no hold to stand in for one
	writes := r.tx.Writes()
	r.atomically(c, func() {
		for i := range r.steps {
			s := &r.steps[i]
			s.due, s.heldUntil = 0, 0 // after an overdrawn second pass
			s.Discard()
			if !s.recordedAnyway(c.Body.Check) {
				continue
			}
			if s.limiting() && !r.attempt(c, func() { r.recordStep(c, s) }) {
				s.Discard()
			}
			s.due = s.deniedCost()
		}
		c.Body.Check.Recorded = true // for the stored answer, which exists only if it is
		r.summarise(c, func(s *step) *Result { return &s.before })
		need := idUnused
		if r.tx.Writes() != writes {
			need = idWanted
		}
		r.book(c, digest, need)
	})
	c.Body.Check.Recorded = r.tx.Writes() != writes
}

// deniedCost is what the step records of a cost that does not fit.
func (s *step) deniedCost() int64 {
	if s.Rule.MaxCost >= 0 { // one absurd report must not lock the key for years
		return min(s.Cost, s.Rule.MaxCost)
	}
	return s.Cost
}

// recordStep records a step's cost past its limits, and updates s.before for the new usage.
func (r *Round) recordStep(c *Call, s *step) {
	after, cost := unlimited, s.deniedCost()
	for i := 0; i < len(s.limits) && c.Status == OK; i++ {
		l, v := &s.limits[i], algo.Verdict{}
		left := r.chargeLimit(c, &s.account, l, cost, cost > 0, &v)
		if s.Cost > 0 {
			r.blockIfExhausted(c, &s.account, &s.Rule.Terms, left)
		}
		r.note(&after, s, l, &v)
	}
	r.countStep(c, s, cost)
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
