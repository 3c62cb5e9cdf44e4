package prom

import (
	"github.com/prometheus/client_golang/prometheus"

	"limitd/internal/policy"
	"limitd/limiter"
)

// policies exports the policies that have been used on this node. Every label is a name
// from the document, never a key.
func (c collector) policies(s scrape) {
	doc, version := c.Service.Policies()
	stats, st := c.Service.PolicyStats(), c.Service.Stats()
	s.gauge(policyVersion, float64(version))
	s.gauge(waiters, float64(st.Waiters))
	s.counter(holdOverrunsTotal, st.Overruns)
	s.counter(holdLateCommitsTotal, st.LateCommits)
	s.counter(holdsChargedOnExpiryTotal, st.ChargedOnExpiry)
	s.counter(unrecordedUnitsTotal, st.Unrecorded)
	s.counter(quotaLeasesTotal, st.Leases)
	s.counter(quotaLeasedUnitsTotal, st.LeasedUnits)
	for name, p := range doc.Policies {
		if x, used := stats[name]; used && c.user.MayUsePolicy(name) {
			s.policy(p, &x)
		}
	}
	for name, rules := range doc.Budgets {
		denied, visible := uint64(0), false
		for _, r := range rules {
			if c.user.MayUsePolicy(r.Policy) {
				denied += stats[r.Policy].Rules[r.Name].Denied
				visible = true
			}
		}
		if visible {
			s.counter(budgetExhaustedTotal, denied, name)
		}
	}
	for _, b := range c.Service.Budgets(c.user) {
		s.gauge(budgetRemaining, float64(b.Remaining), b.Budget, b.Limit)
		s.gauge(budgetCapacity, float64(b.Capacity), b.Budget, b.Limit)
	}
}

func (s scrape) policy(p *policy.Policy, x *limiter.PolicyStats) {
	for result, n := range map[string]uint64{"allowed": x.Allowed - x.Exempt, "exempt": x.Exempt, "denied": x.Denied, "invalid": x.Invalid, "error": x.Errors} {
		s.counter(policyChecksTotal, n, p.Name, result)
	}
	s.counter(policyDegradedTotal, x.Degraded, p.Name)
	for _, rule := range p.Rules {
		r := x.Rules[rule.Name]
		for result, n := range map[string]uint64{"allowed": r.Allowed, "denied": r.Denied, "shadow": r.Shadow, "flagged": r.Flagged} {
			if n > 0 || result == "denied" {
				s.counter(policyDecisionsTotal, n, p.Name, rule.Name, result)
			}
		}
	}
	buckets, count := map[float64]uint64{}, uint64(0)
	for i, n := range x.Latency {
		if count += n; i < len(limiter.LatencyBounds) {
			buckets[limiter.LatencyBounds[i].Seconds()] = count
		}
	}
	s <- prometheus.MustNewConstHistogram(policyCheckDurationSeconds.with(p.Name), count, x.LatencySum.Seconds(), buckets)
}
