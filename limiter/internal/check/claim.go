package check

import (
	"slices"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// The document can change between a hold and its commit. This file relates a claim to the present one.

// ruleOf returns the present version of a claim's rule, or nil.
func (hs *Holds) ruleOf(h *storedHold, cl *record.Claim) *policy.Rule {
	if h.ns != record.PolicySpace {
		return nil
	}
	doc := hs.documents.Current()
	if p := doc.Policies[string(h.Policy)]; p != nil {
		named := slices.IndexFunc(p.Rules, func(r *policy.Rule) bool { return r.Name == cl.Origin.Rule })
		if named >= 0 && policy.Counting(p.Rules[named:named+1], cl.Key) != nil {
			return p.Rules[named]
		}
		if r := p.RuleOf(cl.Key); r != nil {
			return r
		}
	}
	return doc.RuleOf(cl.Key)
}

// billOfClaim returns the totals that a commit adds to. They were chosen at the hold; see noteDue.
// r is the claim's rule, or nil.
func (hs *Holds) billOfClaim(h *storedHold, cl *record.Claim, r *policy.Rule) record.Bill {
	bill := cl.Bill
	if r == nil || r.Keep == 0 {
		if bill.Keep == 0 {
			bill.Periods = nil
		}
		return bill
	}
	if h.Legacy {
		return hs.legacyBill(r, cl)
	}
	bill.Keep = max(bill.Keep, r.Keep)
	return bill
}

// legacyBill returns the totals of a claim from before feature level 5. Like 0.3.0, it goes by the limits
// that admitted the claim, and keeps the total of a budget's trial apart.
func (hs *Holds) legacyBill(r *policy.Rule, cl *record.Claim) record.Bill {
	bill, own := record.Bill{Key: cl.Key, Keep: r.Keep}, slices.Concat(r.LimitSets()...)
	for _, l := range cl.Limits {
		if slices.ContainsFunc(own, func(other algo.Limit) bool { return policy.SameUnit(l.Limit, other) }) {
			bill.Periods = append(bill.Periods, record.BilledLimit{Limit: l.Limit, Unlimited: l.Counting})
		}
	}
	if bill.Periods == nil {
		s := hs.rules.LookUp(r, cl.Key, hs.rules.Profile(r, cl.Key))
		bill.Periods = hs.rules.Bill(s).Periods
	}
	return bill
}

// restoreProfiles stores the profiles of a hold's call again where a purge has removed them. A purge keeps a
// profile only beside held units, which not every claim has.
func (hs *Holds) restoreProfiles(h *storedHold) {
	var purged []*policy.Step
	for i := range h.Claims {
		cl := &h.Claims[i]
		r := hs.ruleOf(h, cl)
		if h.Legacy || r == nil || !r.Profiled() || !cl.Charge.Deferred() || cl.Origin.TierBy != r.TierBy {
			continue
		}
		if !hs.rules.HasProfile(r, cl.Key) {
			purged = append(purged, originOf(r, cl))
		}
	}
	for _, s := range purged { // only now, because the rules of a budget share one
		hs.rules.NoteProfile(s, 0, state.Unbounded)
	}
}

// originOf returns the step that has made a claim, as far as its profile is concerned.
func originOf(r *policy.Rule, cl *record.Claim) *policy.Step {
	return &policy.Step{Rule: r, Key: cl.Key, Mode: r.Mode, Profile: policy.Profile(cl.Origin.Profile)}
}
