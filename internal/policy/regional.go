package policy

import (
	"slices"
	"strconv"
	"strings"

	"limitd/algo"
)

// regional reads a policy's share, in percent.
func regional(n node) int64 {
	if !n.present() {
		return 0
	}
	digits, ok := strings.CutSuffix(n.text(), "%")
	percent, err := strconv.ParseUint(digits, 10, 8)
	if !ok || err != nil || percent < 1 || percent > 50 {
		n.fail(`expected a whole share from "1%%" to "50%%"`)
	}
	return int64(percent)
}

// ShareOf is the most units of a limit that one non-voter can have unconfirmed.
func ShareOf(l *algo.Limit, percent int64) int64 {
	return l.Burst/100*percent + l.Burst%100*percent/100
}

// Reportable reports whether a non-voter can admit under a limit, and have it charged later.
func Reportable(l *algo.Limit) bool {
	return l.Algorithm != algo.Leaky && l.Algorithm != algo.Concurrent
}

// Reportable reports whether a non-voter can admit under the rule, given suitable limits.
func (r *Rule) Reportable() bool {
	return r.Budget == "" && r.Block == nil && r.Gaps == nil && r.Ratio.Window == 0 && (r.Charge == ChargeNow || r.Charge == ChargeCommit)
}

// admitsRegionally reports whether a non-voter can admit some call that meets the rule.
func (r *Rule) admitsRegionally(percent int64) bool {
	sets := r.LimitSets()
	return r.Reportable() && (r.Limits == nil || slices.ContainsFunc(sets, func(limits []algo.Limit) bool {
		return !slices.ContainsFunc(limits, func(l algo.Limit) bool {
			return !Reportable(&l) || r.Mode == Enforce && r.Adaptive == nil && ShareOf(&l, percent) < max(1, r.Cost)
		})
	}))
}

// reviewRegional warns of each rule whose calls always go to the leader.
func reviewRegional(p *Policy, at node) {
	for _, r := range p.Rules {
		if p.Regional > 0 && !r.admitsRegionally(p.Regional) {
			at.fail("no call that meets rule %s can be admitted locally: it needs the leader, or its share is less than its cost", r.Name)
		}
	}
}
