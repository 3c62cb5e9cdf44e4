package policy

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"limitd/algo"
)

// Limits of the billing keys of a rule.
const (
	MaxNotify      = 8 // shares, or marks
	maxMark        = 1 << 50
	MaxKeptPeriods = 1000 // closed periods of one limit
	maxShare       = 1000 // percent; a forced charge can exceed a limit
)

// Billing holds the keys of a rule that concern its calendar periods.
type Billing struct {
	TierBy     string  // the attribute that selects a tier, or ""
	Anchor     string  // the attribute that gives each caller's billing day, or ""
	Keep       int64   // ns for which the total of a closed period is retained
	Notify     []int64 // shares of a limit in percent, ascending
	NotifyLeft []int64 // units of the allowance plus credits, descending

	// Bill is empty, or has one limit with the period of all totals. Its size means nothing.
	Bill []algo.Limit

	// Longest is the calendar limit with the longest period, or else Bill. Without Bill, it gives
	// the period of a tier that has no calendar limit.
	Longest []algo.Limit

	// OwnProfile marks a shadow or flag rule that reads a caller's tier or billing day differently from
	// its budget, and so must not store them as the budget's.
	OwnProfile bool

	anchorAttr int
	yearly     bool // the anchor of some caller needs a month too
}

// Metered reports whether the rule's calendar limits count on under any override.
func (b *Billing) Metered() bool { return b.Keep > 0 || b.Notify != nil }

func (b *Billing) sameBilling(other *Billing) bool {
	return (b.Anchor == "") == (other.Anchor == "") && b.Keep == other.Keep && slices.Equal(b.Notify, other.Notify) &&
		slices.Equal(b.NotifyLeft, other.NotifyLeft)
}

// Profile is what a call says about its limits, besides its key.
type Profile struct {
	Tier  []byte // empty: the default
	Month time.Month
	Day   int // of the anchor; 0: none
}

// LimitsOf returns the limits of a tier. An unknown one has the default's.
func (r *Rule) LimitsOf(tier []byte) []algo.Limit {
	if limits, ok := r.tiers[string(tier)]; ok {
		return limits
	}
	return r.Limits
}

// Profiled reports whether the limits of a key depend on attributes that are not part of it.
func (r *Rule) Profiled() bool { return r.tiers != nil || r.Anchor != "" }

// LimitSets returns the limits of each tier.
func (r *Rule) LimitSets() [][]algo.Limit {
	sets := [][]algo.Limit{r.Limits}
	for _, name := range slices.Sorted(maps.Keys(r.tiers)) {
		sets = append(sets, r.tiers[name])
	}
	return sets
}

// SoleFixed returns the fixed limit to which credits apply, or nil unless there is exactly one.
func SoleFixed(limits []algo.Limit) (sole *algo.Limit) {
	for i := range limits {
		if limits[i].Algorithm == algo.Fixed {
			if sole != nil {
				return nil
			}
			sole = &limits[i]
		}
	}
	return sole
}

// TakesCredits reports whether credits can apply to a caller of some tier.
func (r *Rule) TakesCredits() bool {
	return slices.ContainsFunc(r.LimitSets(), func(limits []algo.Limit) bool { return SoleFixed(limits) != nil })
}

// RuleOf returns the rule that counts a key, or nil. For a budget it is the first enforced one.
func (d *Document) RuleOf(key []byte) *Rule { return d.byScope[string(ScopeOf(key))] }

// ScopeOf returns the part of a key that names its rule or budget.
func ScopeOf(key []byte) []byte {
	end := 0
	for range 2 {
		if end < len(key) {
			end += 1 + int(key[end])
		}
	}
	return key[:min(end, len(key))]
}

// RuleOf returns the rule of the policy that counts a key now, or nil.
func (p *Policy) RuleOf(key []byte) *Rule { return Counting(p.Rules, key) }

// Counting returns the rule that counts a key, or nil. Of the rules of a budget, it is the first that is
// enforced for the key, or else the first that is enforced for any.
func Counting(rules []*Rule, key []byte) (best *Rule) {
	scope := ScopeOf(key)
	for _, r := range rules {
		switch {
		case bytes.Equal(scope, r.OwnScope):
			return r
		case !bytes.Equal(scope, r.Scope):
		case r.Enforces(key):
			return r
		case best == nil || best.Mode != Enforce && r.Mode == Enforce:
			best = r
		}
	}
	return best
}

// Fits reports whether a key in the rule's scope has the attributes of its by. One from an
// earlier version of the rule may not.
func (r *Rule) Fits(key []byte) bool {
	fields := keyFields(key)
	for i, alternatives := range r.by {
		if 2+2*i >= len(fields) || !slices.ContainsFunc(alternatives, func(f field) bool { return f.name == fields[2+2*i] }) {
			return false
		}
	}
	return len(fields) == 2+2*len(r.by)
}

// NamesOf returns the policy and the rule that a key was made for. A budget has no policy.
func NamesOf(key []byte) (policy, rule string) {
	fields := append(keyFields(ScopeOf(key)), "", "")
	return fields[0], fields[1]
}

func (c *compiler) billing(r *Rule, n node) {
	before := len(*n.problems)
	anchor, keep, notify := n.get("anchor"), n.get("keep"), n.get("notify")
	if r.Keep = keep.duration(0, MaxDuration); anchor.present() {
		r.Anchor, r.anchorAttr = anchor.text(), c.attribute(anchor, anchor.text())
		if a := c.policy.attrs[r.anchorAttr]; a.kind > lowerKind {
			anchor.fail("%s has type %s; an anchor is a day or a date, so leave it text", a.name, kindNames[a.kind])
		}
	}
	for _, item := range notify.items(MaxNotify) {
		if share := item.integer(1, 1); share > maxShare {
			item.fail("must be a percentage from 1 to %d", maxShare)
		} else {
			r.Notify = append(r.Notify, share)
		}
	}
	r.Notify = slices.Compact(slices.Sorted(slices.Values(r.Notify)))

	limits := slices.Concat(r.LimitSets()...)
	for i := range limits {
		if limits[i].Dated() && (r.Longest == nil || limits[i].Longer(r.Longest[0])) {
			r.Longest = limits[i : i+1 : i+1]
		}
	}
	hasQuota := r.Longest != nil
	c.bill(r, n.get("bill"), limits)
	if !hasQuota {
		r.Longest = r.Bill
	}
	notifiable := slices.ContainsFunc(limits, func(l algo.Limit) bool { return l.Dated() && l.Burst > 0 })
	limits = slices.Concat(limits, r.Bill)
	has := func(is func(algo.Limit) bool) bool { return slices.ContainsFunc(limits, is) }
	dated, low := r.Longest != nil, c.notifyLeft(r, n.get("notify_left"))
	r.yearly = has(algo.Limit.Yearly)
	c.doc.NeedsLevel4 = c.doc.NeedsLevel4 || anchor.present() || keep.present() || notify.present() || has(algo.Limit.Cyclic) || has(algo.Limit.Staged)
	switch {
	case len(*n.problems) > before:
	case anchor.present() && has(algo.Limit.Cyclic):
		anchor.fail("the anchor gives the day; remove day= and month= from the limits")
	case anchor.present() && !r.yearly && !has(algo.Limit.Monthly):
		anchor.fail(`has no effect without a limit like "fixed:1000/month" or "fixed:1000/year"`)
	case anchor.present() && len(r.by) == 0:
		anchor.fail("all callers share this rule's counter; add by, or write day= in the limit")
	case keep.present() && !dated:
		keep.fail(`has no effect without a calendar limit, like "fixed:1000/month", or bill = "month"`)
	case notify.present() && !notifiable:
		notify.fail(`has no effect without a calendar limit above 0, like "fixed:1000/month"`)
	case low.present() && !hasQuota && !r.TakesCredits():
		low.fail(`has no effect without a fixed limit, like "fixed:1000/month"`)
	case r.Keep > MaxKeptPeriods*day && slices.ContainsFunc(r.Billed(limits), func(l algo.Limit) bool { return l.Period() == "day" }):
		keep.fail("would retain more than %d daily periods; use at most %[1]dd", MaxKeptPeriods)
	}
}

func (c *compiler) notifyLeft(r *Rule, n node) node {
	for _, item := range n.items(MaxNotify) {
		if mark := item.integer(0, 0); mark > maxMark {
			item.fail("must be a number of units from 0 to 2^50")
		} else {
			r.NotifyLeft = append(r.NotifyLeft, mark)
		}
	}
	r.NotifyLeft = slices.Compact(slices.Sorted(slices.Values(r.NotifyLeft)))
	slices.Reverse(r.NotifyLeft)
	c.doc.NeedsLevel5 = c.doc.NeedsLevel5 || n.present()
	return n
}

// warnOfUnbilled finds the rules that take calls away from a rule with keep, and record no totals.
func (c *compiler) warnOfUnbilled(items []node) {
	for i, r := range c.policy.Rules {
		for _, other := range c.policy.Rules {
			if r.Keep == 0 && other.Keep > 0 && slices.Contains(r.replaces, other.Name) {
				items[i].get("replaces").into(&c.doc.Warnings).fail("the calls of this rule are left out of the totals of rule %s; to bill them, use a tier, or give this rule keep", other.Name)
			}
		}
	}
}

// shareKeep gives the rules that add to a budget's totals its longest keep. A rule that is not enforced may state another.
func (c *compiler) shareKeep() {
	for _, rules := range c.doc.Budgets {
		longest := slices.MaxFunc(rules, func(a, b *Rule) int { return cmp.Compare(a.Keep, b.Keep) }).Keep
		for _, r := range rules {
			if r.Keep > 0 {
				r.Keep = longest
			}
		}
	}
}

// separateProfiles sets OwnProfile. A budget's way is that of its first enforced rule with tiers or an anchor,
// or else of the first such rule with keep, or else of the first.
func (c *compiler) separateProfiles() {
	for _, rules := range c.doc.Budgets {
		var lead *Rule
		for _, r := range rules {
			if r.Profiled() && (lead == nil || lead.Mode != Enforce && (r.Mode == Enforce || lead.Keep == 0 && r.Keep > 0)) {
				lead = r
			}
		}
		for _, r := range rules {
			r.OwnProfile = r.Mode != Enforce && r.Profiled() && !r.readsLike(lead)
		}
	}
}

func (r *Rule) readsLike(other *Rule) bool {
	sameTiers := maps.EqualFunc(r.tiers, other.tiers, func(_, _ []algo.Limit) bool { return true })
	return r.TierBy == other.TierBy && sameTiers && r.Anchor == other.Anchor && (r.Anchor == "" || r.yearly == other.yearly) && (r.Keep > 0) == (other.Keep > 0)
}

// Retention returns for how long the totals of each scope are kept.
func (d *Document) Retention() map[string]int64 {
	keep := map[string]int64{}
	for _, p := range d.Policies {
		for _, r := range p.Rules {
			if r.Keep > 0 {
				keep[string(r.Scope)], keep[string(r.OwnScope)] = r.Keep, r.Keep
			}
		}
	}
	return keep
}

// ProfiledRule returns a rule with calendar limits that may have stored profiles in a scope, in any mode, or nil.
func (d *Document) ProfiledRule(scope string) *Rule {
	rules := []*Rule{d.byScope[scope]}
	for _, sharing := range d.Budgets {
		if string(sharing[0].Scope) == scope {
			rules = sharing
		}
	}
	for _, r := range rules {
		if r != nil && r.Profiled() && r.Longest != nil {
			return r
		}
	}
	return nil
}

// Enforces reports whether the rule limits the caller with a key of its Scope.
func (r *Rule) Enforces(key []byte) bool { return r.Mode == Enforce && r.rolledOut(key) }

// ProfileOf replaces the parts of a profile for which the attributes have a value. They may be a printed key.
func (p *Policy) ProfileOf(r *Rule, attrs []Attr, known Profile) (Profile, error) {
	var pl Plan
	pl.normalise(p, attrs, true)
	s := Step{Rule: r, Profile: known}
	if r.tiers != nil && pl.values[r.tierBy].given {
		s.Tier = pl.values[r.tierBy].text
	}
	if r.Anchor == "" {
		return s.Profile, nil
	}
	s.Limits = r.LimitsOf(s.Tier)
	_, err := pl.anchor(&s, &Request{Explain: true})
	return s.Profile, err
}

// anchor reads a day of the month, or a date that may be followed by a time.
func (pl *Plan) anchor(s *Step, q *Request) (absent []field, err error) {
	r := s.Rule
	text := string(pl.values[r.anchorAttr].text)
	if text == "" && q.Explain {
		return nil, nil // looking up a caller's usage needs no anchor
	}
	if text == "" {
		return []field{{attr: r.anchorAttr}}, nil
	}
	needsDate := r.yearly && r.needsDate(s.Limits)
	if n, err := strconv.ParseUint(text, 10, 8); err == nil && n >= 1 && n <= 31 && !needsDate {
		s.Month, s.Day = time.January, int(n)
		return nil, nil
	}
	const n = len(time.DateOnly)
	if len(text) > n && (text[n] == 'T' || text[n] == ' ') {
		text = text[:n]
	}
	if date, err := time.Parse(time.DateOnly, text); err == nil {
		_, s.Month, s.Day = date.Date()
		return nil, nil
	}
	want := "a day from 1 to 31, or a date like 2027-01-31"
	if needsDate {
		want = "a date like 2027-01-31, which a yearly limit needs"
	}
	return nil, fmt.Errorf("attribute %s: the value is not %s", r.Anchor, want)
}
