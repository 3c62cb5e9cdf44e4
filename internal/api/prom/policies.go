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
	s.gauge("policy_version", "Version of the policy document that this node has applied.", float64(version))
	s.gauge("waiters", "Calls that are blocked by WAIT.", float64(st.Waiters))
	s.counter("hold_overruns_total", "Commits that charged more than was held.", st.Overruns)
	s.counter("hold_late_commits_total", "Commits of holds that had expired.", st.LateCommits)
	s.counter("holds_charged_on_expiry_total", "Holds that nobody settled, and that this node committed at their estimate.", st.ChargedOnExpiry)
	s.counter("unrecorded_units_total", "Units that are missing from totals, because the leader had no room for them or on_error answered their calls.", st.Unrecorded)
	s.counter("quota_leases_total", "Quota leases granted, without repeats.", st.Leases)
	s.counter("quota_leased_units_total", "Units in those leases, including any that were returned later.", st.LeasedUnits)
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
			s.counter("budget_exhausted_total", "Checks that a budget denied.", denied, "budget", name)
		}
	}
	for _, b := range c.Service.Budgets(c.user) {
		s.gauge("budget_remaining", "Units left of a shared budget, less holds.", float64(b.Remaining), "budget", b.Budget, "limit", b.Limit)
		s.gauge("budget_capacity", "Units of a shared budget when it is unused.", float64(b.Capacity), "budget", b.Budget, "limit", b.Limit)
	}
}

func (s scrape) policy(p *policy.Policy, x *limiter.PolicyStats) {
	for result, n := range map[string]uint64{"allowed": x.Allowed - x.Exempt, "exempt": x.Exempt, "denied": x.Denied, "invalid": x.Invalid, "error": x.Errors} {
		s.counter("policy_checks_total", "Checks by policy and result.", n, "policy", p.Name, "result", result)
	}
	s.counter("policy_degraded_total", "Checks that on_error decided without the cluster.", x.Degraded, "policy", p.Name)
	for _, rule := range p.Rules {
		r := x.Rules[rule.Name]
		for result, n := range map[string]uint64{"allowed": r.Allowed, "denied": r.Denied, "shadow": r.Shadow, "flagged": r.Flagged} {
			if n > 0 || result == "denied" {
				s.counter("policy_decisions_total", "Checks whose reply named a rule, and the rule's would-be denials.", n, "policy", p.Name, "rule", rule.Name, "result", result)
			}
		}
	}
	buckets, count := map[float64]uint64{}, uint64(0)
	for i, n := range x.Latency {
		if count += n; i < len(limiter.LatencyBounds) {
			buckets[limiter.LatencyBounds[i].Seconds()] = count
		}
	}
	desc := describe("policy_check_duration_seconds", "Time to decide a check, without WAIT.", []string{"policy", p.Name})
	s <- prometheus.MustNewConstHistogram(desc, count, x.LatencySum.Seconds(), buckets)
}
