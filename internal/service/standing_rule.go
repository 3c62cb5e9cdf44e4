package service

import (
	"cmp"
	"slices"
	"strings"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter"
)

// DescribeRule reports whether a rule records totals, and why it limits no call with the caller's key, or "".
func DescribeRule(doc *policy.Document, r CallerRule, attrs []policy.Attr) (keeps bool, notEnforced string) {
	p := cmp.Or(doc.Policies[r.Policy], &policy.Policy{})
	rule, err := p.Rule(r.Rule)
	if err != nil { // the document has lost it since the lookup
		return false, ""
	}
	key, err := p.KeyOf(rule, attrs)
	if err != nil {
		return false, ""
	}
	alone := policy.Document{Policies: doc.Policies} // without the rules that share its budget
	return rule.Keep > 0, alone.Ineffective(rule, key, false)
}

func ruleDenial(o *limiter.Outlook) Denial {
	d := Denial{Policy: o.Rule.Policy, Rule: o.Rule.Name, Key: policy.FormatKey(o.Key), WaitMS: o.RetryAfterMS}
	d.Cause, d.Limit = causeOf(o)
	if d.Cause == causeHolds { // they can end at any moment
		d.WaitMS = 0
	}
	var only []string
	add := func(when bool, calls string) {
		if when {
			only = append(only, calls)
		}
	}
	add(o.Conditional, "calls that meet the rule's conditions and carry its attributes")
	add(o.Replaceable && !o.ZeroOverride, "calls for which no other rule replaces this one")
	add(o.Rule.Charge == policy.ChargeForce && !o.ZeroOverride, "peeks and calls of cost 0")
	add(o.AnyTier && len(o.Tier) == 0 && d.Cause == causeCapacity, "calls on the default tier")
	add(o.AnyPriority && d.Cause == causeOther, "calls of low priority")
	d.Only = strings.Join(only, ", and only to ")
	return d
}

// causeOf also returns the limit that has no room, if that is the cause. A reset helps only against usage.
func causeOf(o *limiter.Outlook) (cause, limit string) {
	cost := o.Cost
	if o.Rule.Charge.Spent() {
		cost = max(1, cost)
	}
	needsCredits := func(l *limiter.LimitState) bool {
		parsed, err := algo.Parse(l.Limit)
		return err == nil && parsed.Burst < cost
	}
	var full *limiter.LimitState // the one that has no room for longest
	for _, l := range o.Usage {
		if l.Remaining < cost && (full == nil || needsCredits(&l) || !needsCredits(full) && l.ResetAfterMS > full.ResetAfterMS) {
			full = &l
		}
	}
	switch {
	case o.ZeroOverride:
		return causeOverride, ""
	case o.Blocked:
		return causeBlock, ""
	case full != nil && full.Capacity < cost:
		return causeCapacity, withoutBillingDay(full.Limit)
	case full != nil && full.Capacity-full.Held < cost:
		return causeHolds, withoutBillingDay(full.Limit)
	case full != nil && needsCredits(full):
		return causeCredits, withoutBillingDay(full.Limit)
	case full != nil:
		return causeUsage, withoutBillingDay(full.Limit)
	case o.AttemptOpen:
		return causeHolds, ""
	case o.InGap:
		return causeGap, ""
	case o.Failing:
		return causeFailures, ""
	}
	return causeOther, ""
}

func withoutBillingDay(limit string) string {
	isDay := func(option string) bool {
		return strings.HasPrefix(option, "day=") || strings.HasPrefix(option, "month=")
	}
	return strings.Join(slices.DeleteFunc(strings.Split(limit, ","), isDay), ",")
}
