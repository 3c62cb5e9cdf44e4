package rule

import (
	"bytes"
	"slices"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// ReadOverride sets the step's limits from its key's override, and reports whether it has one.
// An override that a later version of the rule cannot use is ignored, unless it has a zero limit.
func (r *Rules) ReadOverride(s *Step) bool {
	table, subkey := r.tx.System().Table, record.OverrideSubkey(s.Rule.ScopeHash)
	if r.tx.Pending.Overrides == 0 && (table.Len(record.OverrideSpace) == 0 || table.Count(subkey) == 0) {
		return false
	}
	o, expiry := state.LoadSystem(r.tx, record.OverrideSpace, s.OverrideKey(), subkey, record.DecodeOverride)
	if expiry == 0 {
		return false
	}
	s.Lifted = string(o.Limits) == request.Unlimited
	if s.Lifted {
		s.InForce = nil
		s.OverrideUntil = expiry
		return true
	}
	from, usable := len(r.derived), true
	for text := range bytes.SplitSeq(o.Limits, limitSeparator) {
		l, err := r.tx.Config.Parse(text)
		r.derived = append(r.derived, l)
		if err == nil && l.Burst == 0 {
			s.InForce = r.derived[len(r.derived)-1:]
			s.OverrideUntil = expiry
			s.ZeroOverride = true
			return true
		}
		usable = usable && err == nil && s.Rule.Accepts(&l)
	}
	if usable {
		s.InForce = r.derived[from:]
		s.OverrideUntil = expiry
	}
	return usable
}

var limitSeparator = []byte(request.LimitSeparator)

// fitOverride gives the limits of an override the caller's periods, and finds the limits that count on.
func (r *Rules) fitOverride(s *Step) {
	s.InForce = r.adoptPeriods(r.anchored(s, s.InForce), r.quotaPeriods(s))
	if bill := r.anchored(s, s.Rule.Bill); len(bill) > 0 && counter.Among(s.InForce, bill[0]) {
		s.InForce = r.adoptPeriods(s.InForce, bill) // its day must not move the period of the totals
	}
	if !r.tx.InFallback() && (s.Lifted || s.Rule.Metered()) {
		s.Counting = r.removedQuotas(s)
	}
}

// adoptPeriods gives each calendar limit of an override the period of the caller's own limit with
// that unit, so that the two share a counter and a total. It modifies limits.
func (r *Rules) adoptPeriods(limits, own []algo.Limit) []algo.Limit {
	for i := range own {
		if !own[i].Dated() {
			continue
		}
		at := slices.IndexFunc(limits, func(l algo.Limit) bool { return counter.Same(l, own[i]) })
		if at < 0 {
			at = slices.IndexFunc(limits, func(l algo.Limit) bool { return policy.SameUnit(l, own[i]) && !counter.Among(own, l) })
		}
		if at >= 0 && !policy.SamePeriods(limits[at], own[i]) {
			limits[at] = r.resized(&own[i], limits[at].Burst)
		}
	}
	distinct := limits[:0]
	for _, l := range limits { // an anchor can give two of them one counter
		if !counter.Among(distinct, l) {
			distinct = append(distinct, l)
		}
	}
	return distinct
}

// removedQuotas returns the caller's calendar limits that the step's override has removed.
func (r *Rules) removedQuotas(s *Step) []algo.Limit {
	from := len(r.derived)
	for _, l := range s.Own {
		if l.Dated() && !counter.Among(s.InForce, l) {
			r.derived = append(r.derived, l)
		}
	}
	return r.derived[from:]
}
