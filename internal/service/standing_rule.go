package service

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter"
)

// Whether a rule denies a caller takes two sources. Explain decides as a check would, but knows only the
// attributes that were entered. The rows of usage know the caller's last tier, but have no gaps and
// no exact waits. So Explain counts where it has used the caller's limits, and the rows elsewhere.

// DescribeRule reports whether a rule records totals, and why it limits no call with the caller's key, or "".
func DescribeRule(doc *policy.Document, r CallerRule, attrs []policy.Attr) (keeps bool, notEnforced string) {
	c, ok := newRuleCase(doc, r, attrs)
	if !ok {
		return false, ""
	}
	return c.rule.Keep > 0, c.ineffective(false)
}

// ruleCase is what is known about a caller under one rule.
type ruleCase struct {
	doc       *policy.Document
	rule      *policy.Rule
	key       []byte
	tierGiven bool
	now       time.Time
	parse     func([]byte) (algo.Limit, error)

	rows  []limiter.Usage
	zero  *limiter.Override // with a zero limit
	state limiter.RuleState // its Result is empty if the policy was not explained
}

// newRuleCase reports false if the document has lost the rule since the lookup.
func newRuleCase(doc *policy.Document, r CallerRule, attrs []policy.Attr) (*ruleCase, bool) {
	p := cmp.Or(doc.Policies[r.Policy], &policy.Policy{})
	rule, err := p.Rule(r.Rule)
	if err != nil {
		return nil, false
	}
	key, err := p.KeyOf(rule, attrs)
	return &ruleCase{doc: doc, rule: rule, key: key, tierGiven: rule.TierBy == "" || hasAttr(attrs, rule.TierBy)}, err == nil
}

func (c *ruleCase) gather(found *Lookup, states []limiter.RuleState) {
	for _, row := range found.Usage {
		if row.Policy == c.rule.Policy && row.Rule == c.rule.Name {
			c.rows = append(c.rows, row)
		}
	}
	isZero := func(text string) bool {
		l, err := c.parse([]byte(text))
		return err == nil && l.Burst == 0
	}
	for _, o := range found.Overrides {
		if o.Policy == c.rule.Policy && o.Rule == c.rule.Name && slices.ContainsFunc(o.Limits, isZero) {
			c.zero = &o
		}
	}
	for _, state := range states {
		if state.Rule == c.rule.Name {
			c.state = state
		}
	}
}

// ineffective is [policy.Document.Ineffective] for this rule alone, also if it shares a budget.
func (c *ruleCase) ineffective(zero bool) string {
	alone := policy.Document{Policies: c.doc.Policies}
	return alone.Ineffective(c.rule, c.key, zero)
}

// denial has no cause if the rule does not deny the caller.
func (c *ruleCase) denial() (d Denial) {
	skipped := c.state.Result == "skip"
	lacksAttribute := strings.HasPrefix(c.state.Reason, "when ") || strings.HasPrefix(c.state.Reason, "attribute ")
	if skipped && !lacksAttribute || c.ineffective(c.zero != nil) != "" {
		return d
	}
	decided := !skipped && c.state.Result != ""
	switch {
	case c.zero != nil:
		d = Denial{Cause: causeOverride, WaitMS: c.zero.ExpiresInMS}
	case c.rule.Charge == policy.ChargeForce:
		d = c.fromRows()
		d.Only = "peeks and calls of cost 0"
	case decided && c.explainedOwnLimits():
		d = c.fromState()
	case decided && c.rows == nil && slices.ContainsFunc(c.state.Limits, func(l limiter.LimitState) bool { return l.Capacity == 0 }):
		d = c.fromState()
		d.Only = "calls on the default tier"
	default:
		d = c.fromRows()
	}
	if !decided {
		d.Only = cmp.Or(d.Only, "calls that meet the rule's conditions")
	}
	return d
}

// cost is that of the least call.
func (c *ruleCase) cost() int64 {
	if c.rule.Cost < 0 || c.rule.Charge.Spent() {
		return max(1, c.rule.Cost)
	}
	return c.rule.Cost
}

// explainedOwnLimits reports whether Explain has decided on the limits of the caller's tier.
func (c *ruleCase) explainedOwnLimits() bool {
	if c.tierGiven {
		return true
	}
	var used, explained []string
	for _, row := range c.rows {
		if row.Limit != "" && row.Capacity >= 0 {
			used = append(used, withoutBillingDay(row.Limit))
		}
	}
	for _, l := range c.state.Limits {
		explained = append(explained, withoutBillingDay(l.Limit))
		if l.Remaining < c.cost() && !slices.Contains(used, withoutBillingDay(l.Limit)) {
			return false
		}
	}
	return !slices.ContainsFunc(used, func(limit string) bool { return !slices.Contains(explained, limit) })
}

func withoutBillingDay(limit string) string {
	isDay := func(option string) bool {
		return strings.HasPrefix(option, "day=") || strings.HasPrefix(option, "month=")
	}
	return strings.Join(slices.DeleteFunc(strings.Split(limit, ","), isDay), ",")
}

// shortage says why a limit has no room. A reset helps only against usage.
func (c *ruleCase) shortage(capacity, held int64) string {
	switch {
	case capacity < c.cost():
		return causeCapacity
	case capacity-held < c.cost():
		return causeHolds
	}
	return causeUsage
}

func (c *ruleCase) fromState() (d Denial) {
	if c.state.Result != "deny" {
		return d
	}
	d.WaitMS = c.state.RetryAfterMS
	var full *limiter.LimitState
	for _, l := range c.state.Limits {
		if l.Remaining < c.cost() && (full == nil || l.ResetAfterMS > full.ResetAfterMS) {
			full = &l
		}
	}
	switch {
	case c.state.Reason == policy.Blocked.String():
		d.Cause = causeBlock
	case full != nil:
		d.Cause, d.Limit = c.shortage(full.Capacity, full.Held), withoutBillingDay(full.Limit)
	case slices.Contains(c.state.Notes, "an attempt is still open"):
		d.Cause = causeHolds
	case c.rule.Gaps != nil:
		d.Cause = causeGap
	case c.rule.Ratio.Window > 0:
		d.Cause = causeFailures
	default:
		d.Cause = causeOther
	}
	if d.Cause == causeHolds { // they can end at any moment
		d.WaitMS = 0
	}
	return d
}

func (c *ruleCase) fromRows() (d Denial) {
	var blockedUntil *time.Time
	for _, row := range c.rows {
		blockedUntil = cmp.Or(blockedUntil, row.BlockedUntil)
		if x := c.fromRow(row); x.Cause != "" && (d.Cause == "" || uint64(x.WaitMS) > uint64(d.WaitMS)) {
			d = x
		}
	}
	if blockedUntil == nil {
		return d
	}
	if wait := c.millisUntil(*blockedUntil); uint64(wait) >= uint64(d.WaitMS) {
		return Denial{Cause: causeBlock, WaitMS: wait}
	}
	return Denial{Cause: causeBlock, WaitMS: d.WaitMS, AtMost: d.AtMost}
}

func (c *ruleCase) fromRow(row limiter.Usage) (d Denial) {
	l, err := c.parse([]byte(row.Limit))
	left := max(0, row.Capacity-(row.Used-row.CreditsUsed)) + row.Credits - row.Held
	if err != nil || left >= c.cost() { // an unlimited row has no limit to parse
		return d
	}
	d.Cause, d.Limit = c.shortage(row.Capacity+row.Credits, row.Held), withoutBillingDay(row.Limit)
	switch {
	case d.Cause == causeCapacity:
		d.WaitMS = -1
	case d.Cause == causeHolds:
	case row.PeriodEnd != nil:
		d.WaitMS = c.millisUntil(*row.PeriodEnd)
	case l.Algorithm == algo.Sliding: // the row counts the previous window in full
		d.Cause, d.WaitMS, d.AtMost = causeEstimate, limiter.Millis(2*l.PeriodLength()), true
	case l.Interval > 0:
		excess := min(row.Used+row.Held+c.cost()-row.Capacity, policy.MaxDuration/l.Interval)
		d.WaitMS, d.AtMost = limiter.Millis(excess*l.Interval), true
	default:
		d.WaitMS, d.AtMost = limiter.Millis(l.PeriodLength()), true
	}
	return d
}

func (c *ruleCase) millisUntil(t time.Time) int64 { return limiter.Millis(max(1, int64(t.Sub(c.now)))) }
