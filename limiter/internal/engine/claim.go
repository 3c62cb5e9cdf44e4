package engine

import (
	"bytes"
	"slices"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
)

// The document can change between a hold and its commit. This file relates a claim to the present one.

// ruleOf returns the present version of a claim's rule, or nil.
func (r *Round) ruleOf(h *holdRecord, cl *record.Claim) *policy.Rule {
	if h.ns != record.PolicySpace {
		return nil
	}
	if p := r.document().Policies[string(h.Policy)]; p != nil {
		named := slices.IndexFunc(p.Rules, func(rule *policy.Rule) bool { return rule.Name == cl.Origin.Rule })
		if named >= 0 && policy.Counting(p.Rules[named:named+1], cl.Key) != nil {
			return p.Rules[named]
		}
		if rule := p.RuleOf(cl.Key); rule != nil {
			return rule
		}
	}
	return r.document().RuleOf(cl.Key)
}

// announces reports whether a rule raises events for a claim: it has made it, and is enforced for its key now.
// rule may be nil.
func announces(rule *policy.Rule, h *holdRecord, cl *record.Claim) bool {
	if rule == nil || cl.Origin.Rule != "" && (cl.Origin.Rule != rule.Name || string(h.Policy) != rule.Policy) {
		return false
	}
	return bytes.HasPrefix(cl.Key, rule.Scope) && rule.Enforces(cl.Key)
}

// enforcedLimits returns the limits of a claim that no override had replaced.
func enforcedLimits(cl *record.Claim) (limits []algo.Limit) {
	for _, l := range cl.Limits {
		if !l.Counting {
			limits = append(limits, l.Limit)
		}
	}
	return limits
}

// knowsTier reports whether a claim tells which of a rule's limits its call would have now.
func knowsTier(rule *policy.Rule, cl *record.Claim) bool {
	if cl.Origin.Rule == "" {
		return !rule.Profiled() && rule.Budget == ""
	}
	return cl.Origin.Rule == rule.Name && (rule.TierBy == "" || rule.TierBy == cl.Origin.TierBy)
}

// stepOfClaim returns the step that a claim's call would have now. If its tier is unknown, the limits that
// admitted it stand in.
func (r *Round) stepOfClaim(rule *policy.Rule, cl *record.Claim) *step {
	s := &step{Step: &policy.Step{Rule: rule, Key: cl.Key, Mode: policy.Enforce, Profile: policy.Profile(cl.Origin.Profile)}}
	s.Limits = rule.LimitsOf(s.Tier)
	if !knowsTier(rule, cl) {
		s.Limits = enforcedLimits(cl)
	}
	r.resolve(s)
	return s
}

// billOfClaim returns the totals that a commit adds to. They were chosen at the hold; see chargeLedger.
func (r *Round) billOfClaim(h *holdRecord, cl *record.Claim, rule *policy.Rule) record.Bill {
	bill := cl.Bill
	if rule == nil || rule.Keep == 0 {
		if bill.Keep == 0 {
			bill.Periods = nil
		}
		return bill
	}
	if h.Legacy {
		return r.legacyBill(rule, cl)
	}
	bill.Keep = max(bill.Keep, rule.Keep)
	return bill
}

// legacyBill returns the totals of a claim from before feature level 5. Like 0.3.0, it goes by the limits
// that admitted the claim, and keeps the total of a budget's trial apart.
func (r *Round) legacyBill(rule *policy.Rule, cl *record.Claim) record.Bill {
	bill, own := record.Bill{Key: cl.Key, Keep: rule.Keep}, slices.Concat(rule.LimitSets()...)
	for _, l := range cl.Limits {
		if slices.ContainsFunc(own, func(other algo.Limit) bool { return sameUnit(l.Limit, other) }) {
			bill.Periods = append(bill.Periods, record.BilledLimit{Limit: l.Limit, Unlimited: l.Counting})
		}
	}
	if bill.Periods == nil {
		bill.Periods = r.billOf(r.lookUp(rule, cl.Key)).Periods
	}
	return bill
}

// restoreProfiles stores the profiles of a hold's call again where a purge has removed them. A purge keeps a
// profile only beside held units, which not every claim has.
func (r *Round) restoreProfiles(c *Call, h *holdRecord) {
	var purged []*step
	for i := range h.Claims {
		cl := &h.Claims[i]
		rule := r.ruleOf(h, cl)
		if h.Legacy || rule == nil || !rule.Profiled() || !cl.Charge.Deferred() || cl.Origin.TierBy != rule.TierBy {
			continue
		}
		k := r.tx.Key(record.PolicySpace, cl.Key)
		if !r.hasProfile(k) && !r.hasProfile(r.lastingProfileKey(rule, cl.Key)) {
			call := &policy.Step{Rule: rule, Key: cl.Key, Mode: rule.Mode, Profile: policy.Profile(cl.Origin.Profile)}
			purged = append(purged, &step{Step: call, account: accountOf(k)})
		}
	}
	for _, s := range purged { // only now, because the rules of a budget share one
		r.noteProfile(c, s, 0)
	}
}
