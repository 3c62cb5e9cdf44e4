package limiter

import (
	"fmt"

	"limitd/internal/policy"
	"limitd/mutant"
)

// A check runs in two passes over the rules that match, under one version of the document.
// The first only reads, so a denial writes nothing and any node can make it. The second
// charges and reserves. spent.go has the exception: costs that a denial records.

// plan matches the items against a policy, unless that has been done. Callers plan before
// they queue, which keeps normalisation out of the rounds unless the document has changed.
func (c *Call) plan(p *policy.Policy) error {
	k := c.Body.Check
	if k.planned != p && p != nil {
		k.planned, k.planErr = p, nil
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
func (r *round) policy(c *Call, name []byte) *policy.Policy {
	doc := r.usableDocument(c)
	p := doc.Policies[string(name)]
	switch {
	case doc.err != nil:
	case p == nil && c.Op == Command: // the name may be a misplaced secret
		c.fail(NoPolicy, "ERR unknown policy. `limitd policy get` shows the policies")
	case p == nil:
		c.fail(NoPolicy, fmt.Sprintf("ERR unknown policy %.64q; not charged. `limitd policy get` shows the policies", name))
	}
	return p
}

func (r *round) check(c *Call) {
	var digest [16]byte
	reserves := c.Reserves() && r.share == 0
	if len(c.ID) > 0 || reserves {
		digest = checkDigest(c)
	}
	if len(c.ID) > 0 && r.repeatCheck(c, digest) || reserves && r.repeatReserve(c, digest) {
		return
	}
	r.peekCheck(c)
	if c.Status == OK && c.Verdict.Allowed && !c.Peek {
		r.admit(c, reserves, digest)
	}
	if c.Status == OK && !c.Verdict.Allowed {
		r.recordDenied(c, digest)
	}
}

func (r *round) checkLocally(c *Call) bool {
	r.peekCheck(c)
	if c.Status != OK {
		c.fail(OK, "") // an error may come from an old document
		return false
	}
	return !r.anySpent(c) && r.stands(&c.Verdict, c.Peek)
}

// admit charges a check that has passed the first pass. It may still deny it; see overdrawn.
func (r *round) admit(c *Call, reserves bool, digest [16]byte) {
	var h *holdRecord
	if reserves {
		h = &holdRecord{ns: policySpace, digest: digest, until: r.now + c.Body.Hold.TTL}
	}
	r.atomically(c, func() {
		charged := r.chargeCheck(c, h)
		if h != nil {
			r.createHold(c, h)
		}
		if len(c.ID) > 0 && (charged || h != nil) && c.Status == OK {
			r.rememberCheck(c, digest)
		}
	})
	if c.Status == overdrawn {
		c.Status = OK
	}
}

// peekCheck is the first pass. It leaves the matching rules in r.steps.
func (r *round) peekCheck(c *Call) {
	k := c.Body.Check
	p := r.policy(c, k.Policy)
	if p == nil {
		return
	}
	if err := c.plan(p); err != nil {
		c.fail(Invalid, "ERR "+err.Error()+"; not charged")
		return
	}
	c.At, k.Version, k.Headers, r.steps = r.now, r.version, p.Headers, r.steps[:0]
	r.overridden, k.Recorded = r.overridden[:0], false
	for i := range k.Items {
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
	r.listed += len(r.steps) / 4
	r.summarise(c, func(s *step) *Result { return &s.before })
}

// overdrawn is the status, within a round, of a check that the second pass denies: several
// of its steps share a counter, and they fit one by one but not together.
const overdrawn = statuses

// chargeCheck is the second pass. h is nil for a call without a hold. It reports whether an
// enforced rule was charged: the others must not use up the call's ID.
func (r *round) chargeCheck(c *Call, h *holdRecord) (charged bool) {
	for i := 0; i < len(r.steps) && c.Status == OK; i++ {
		s := &r.steps[i]
		writes := r.tx.Writes()
		if s.after = s.before; !s.peek {
			r.optionally(c, s.Mode != policy.Enforce, func() { r.chargeStep(c, s, h) })
		}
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
func (r *round) summarise(c *Call, of func(*step) *Result) {
	k := c.Body.Check
	k.Hits = k.Hits[:0]
	for i := range k.Items {
		if k.Items[i].Result = unlimited; k.Items[i].plan.Exempt {
			k.Items[i].Reason = policy.Exempt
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
