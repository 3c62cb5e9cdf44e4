package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/width"

	"limitd/algo"
)

// review looks for settings of a valid rule that switch its limit off.
func (c *compiler) review(r *Rule, n node) {
	if r.ResetOnSuccess && r.Budget != "" && r.Mode == Enforce {
		c.resets = append(c.resets, reset{r, n.get("reset_on_success")})
	}
	n = n.into(&c.doc.Warnings)
	if r.ResetOnSuccess && r.Budget == "" && r.sharedKey() { // right for a circuit breaker, wrong for logins
		n.get("reset_on_success").fail("callers share this rule's key, so a success of any clears it for all; add by if that is not intended")
	}
	if r.Cost == 0 && r.Budget == "" && slices.ContainsFunc(r.Limits, func(l algo.Limit) bool { return l.Burst > 0 }) {
		n.get("cost").fail("a cost of 0 never uses up a limit; remove it")
	}
	if r.tiers != nil && r.Limits == nil && !slices.ContainsFunc(slices.Collect(maps.Values(r.tiers)), func(l []algo.Limit) bool { return l != nil }) {
		n.get("tiers").fail("no tier has a limit")
	}
	if len(r.by) == 0 && r.rollout > 0 && !r.rolledOut(r.Scope) {
		n.get("rollout").fail("the rule has one key, which is outside the rollout, so it limits no call; add by, or remove rollout")
	}
	reviewTotals(r, n.get("keep"))
	for _, all := range r.when {
		for _, m := range all {
			if !slices.ContainsFunc(m.sets, c.policy.attrs[m.attr].canMatch) {
				n.get("when").fail("no value of %s can match; give it a pattern, and begin a path with / and a phone number with +", c.policy.attrs[m.attr].name)
			}
		}
	}
}

// reviewTotals warns if a caller's units would be in several totals. Tiers that each have one period
// are safe, even if their periods differ.
func reviewTotals(r *Rule, at node) {
	if r.Keep == 0 || r.Bill != nil {
		return
	}
	for _, tier := range r.tierNames() {
		limits := r.LimitsOf([]byte(tier))
		if len(r.calendars(limits)) > 1 {
			at.fail(`each unit is in the totals of %s, so an export counts it more than once; add bill with the period that you invoice, such as bill = %q`, periodsOf(limits), periodsOf(r.Longest))
			return
		}
	}
}

// canMatch reports whether some normalised value may be in the set.
func (a *attribute) canMatch(s *set) bool {
	first := map[kind]string{pathKind: "/", lowerPathKind: "/", phoneKind: "+"}[a.kind]
	return len(s.exact)+len(s.prefixes) > 0 || slices.ContainsFunc(s.globs[:min(len(s.globs), MaxPatterns)], func(g []byte) bool {
		return first == "" || strings.IndexByte(first+`*?[\`, g[0]) >= 0
	})
}

// reset is the reset_on_success of an enforced rule with a budget.
type reset struct {
	rule *Rule
	at   node
}

// checkResets drops each reset_on_success that would clear what other callers or rules have used.
func (c *compiler) checkResets() {
	keeper := map[string]*Rule{} // of each budget: a rule whose usage must not be cleared
	for budget, rules := range c.doc.Budgets {
		if i := slices.IndexFunc(rules, func(r *Rule) bool { return r.Mode == Enforce && (!r.ResetOnSuccess || r.sharedKey()) }); i >= 0 {
			keeper[budget] = rules[i]
		}
	}
	for _, x := range c.resets {
		switch at, other := x.at.into(&c.doc.Unsafe), keeper[x.rule.Budget]; {
		case other == nil:
			continue
		case x.rule.sharedKey():
			at.fail("any caller could clear budget %s for the others; remove this, or count each caller with by", x.rule.Budget)
		default:
			at.fail("this would also clear what rule %s of policy %s has spent of budget %s; remove it, or use another budget", other.Name, other.Policy, x.rule.Budget)
		}
		x.rule.ResetOnSuccess = false
	}
}

// sharedKey reports whether unrelated callers can have one key.
func (r *Rule) sharedKey() bool { return !r.perCaller() || r.missing == missingShared }

// Lookalike says why text would not match the plain text that it looks like, or returns "".
func Lookalike(text string) string {
	odd := strings.ContainsFunc(text, func(r rune) bool {
		return !unicode.IsPrint(r) || width.LookupRune(r).Kind() == width.EastAsianFullwidth
	})
	if odd || text != strings.TrimSpace(text) {
		return fmt.Sprintf("%+.64q has a space at one end, or an invisible or full-width character, so it matches only values that have it too", text)
	}
	return ""
}

func (c *compiler) warnOfLookalike(at node, text string) {
	if why := Lookalike(text); why != "" {
		at.into(&c.doc.Warnings).fail("%s", why)
	}
}

// reviewOnError warns of each rule with keep whose calls a node may admit without the cluster.
func reviewOnError(p *Policy, at node) {
	for _, r := range p.Rules {
		if r.Keep > 0 && p.OnError != FailClosed {
			at.fail(`the calls that this admits are left out of the totals of rule %s, and count only in limitd_unrecorded_units_total; to bill every call, use "closed"`, r.Name)
		}
	}
}

// reviewOnExpiry warns if an unsettled hold would have nothing to charge.
func reviewOnExpiry(p *Policy, at node) {
	awaitsCommit := func(r *Rule) bool { return r.Charge.Deferred() || r.Ratio.Window > 0 }
	if p.OnExpiry == ExpiryCharges && !slices.ContainsFunc(p.Rules, awaitsCommit) {
		at.fail(`this has no effect, because no rule has charge = "commit", charge = "failure" or failure_ratio`)
	}
}
