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

// billOfClaim returns the totals that a commit adds to. A claim has none if its rule has got keep since,
// or if it is from before feature level 5.
func (r *Round) billOfClaim(h *holdRecord, cl *record.Claim, rule *policy.Rule) record.Bill {
	bill := cl.Bill
	switch trial := rule != nil && rule.Budget != "" && cl.Optional; {
	case rule == nil || rule.Keep == 0:
	case bill.Keep > 0:
		bill.Keep = max(bill.Keep, rule.Keep)
	case trial && !h.Legacy: // another rule of the budget may have counted the call
	default:
		bill = r.lateBill(rule, cl)
		bill.Key = cl.Key // which keeps the total of a legacy trial apart, as 0.3.0 did
	}
	return bill
}

// lateBill works out the totals of a claim that has none.
func (r *Round) lateBill(rule *policy.Rule, cl *record.Claim) record.Bill {
	if knowsTier(rule, cl) {
		return r.billOf(r.stepOfClaim(rule, cl))
	}
	bill, own := record.Bill{Keep: rule.Keep}, slices.Concat(rule.LimitSets()...)
	for _, l := range cl.Limits {
		if slices.ContainsFunc(own, func(other algo.Limit) bool { return sameUnit(l.Limit, other) }) { // an override adds no row
			bill.Periods = append(bill.Periods, record.BilledLimit{Limit: l.Limit, Unlimited: l.Counting})
		}
	}
	if bill.Periods == nil {
		return r.billOf(r.lookUp(rule, cl.Key))
	}
	return bill
}
