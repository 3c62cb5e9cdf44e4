package policy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/dchest/siphash"

	"limitd/algo"
)

const (
	day = int64(24 * time.Hour)
	// MaxDuration bounds blocks, gaps, windows and the life of an override.
	MaxDuration = 520 * 7 * day
)

func (c *compiler) compileRule(n node) *Rule {
	before := len(*n.problems)
	n.allow(ruleKeys)
	r := &Rule{
		Policy:  c.policy.Name,
		Name:    n.need("name", `"per-user"`).name(),
		Budget:  n.get("budget").name(),
		Mode:    Mode(n.get("mode").choice(modeNames)),
		Reason:  Reason(n.get("reason").choice(reasonNames[:Blocked])),
		MaxCost: n.get("max_cost").integer(-1, 0),
		Terms:   compileTerms(n),
		Shed:    c.shed(n.get("shed")),
		by:      c.by(n.get("by")),
		when:    c.condition(n.get("when")),
		unless:  c.condition(n.get("unless")),
		missing: missing(n.get("missing").choice(missingNames)),
		rollout: n.get("rollout").fraction(100, 0, 100) / 100,
	}
	if r.CostAttribute != "" {
		r.costAttr = c.attribute(n.get("cost"), r.CostAttribute)
	}
	for _, item := range n.get("replaces").items(MaxRules) {
		r.replaces = append(r.replaces, item.name())
	}
	r.Limits = r.compileLimits(n.get("limits"))
	c.doc.UsesAlways = c.doc.UsesAlways || r.Charge == ChargeAlways
	c.tiers(r, n)
	c.billing(r, n)
	c.budget(r, n)
	c.adaptive(r, n.get("adaptive"))
	switch {
	case n.get("reason").present():
	case r.Budget != "":
		r.Reason = Budget
	case r.Shed != nil:
		r.Reason = Overload
	}
	switch limited := r.Limits != nil || r.tiers != nil; {
	case len(*n.problems) > before: // the following would only repeat them
	case !limited && r.Gaps == nil && r.Ratio.Window == 0 && r.Shed == nil && r.MaxCost < 0 && r.replaces == nil:
		n.fail(`the rule limits nothing; add limits = ["100/1m"], or tiers, gaps, max_cost, failure_ratio or shed`)
	case !limited && r.Block != nil:
		n.get("block").fail("a block starts when a limit is exhausted; add limits")
	case n.get("forget").present() && r.Block == nil && r.Gaps == nil:
		n.get("forget").fail("has no effect alone; add block or gaps, or remove it")
	}
	return r
}

func compileTerms(n node) Terms {
	durations := func(key string) (all []int64) {
		for _, item := range n.get(key).items(MaxSteps) {
			all = append(all, item.duration(0, MaxDuration))
		}
		return all
	}
	ratio := n.get("failure_ratio")
	ratio.allow(ratioKeys)
	t := Terms{
		Charge:         Charge(n.get("charge").choice(chargeNames)),
		Cost:           -1,
		ResetOnSuccess: n.get("reset_on_success").boolean(),
		Block:          durations("block"),
		Gaps:           durations("gaps"),
		Forget:         n.get("forget").duration(day, MaxDuration),
		Ratio: Ratio{
			Over:   ratio.need("over", "0.3").fraction(0, 0, 0.999999),
			Window: ratio.need("window", `"5m"`).duration(0, MaxDuration),
			Min:    ratio.get("min").integer(20, 1),
		},
	}
	cost := n.get("cost")
	if name, _ := cost.v.(string); strings.Trim(name, "0123456789") != "" {
		t.CostAttribute = name
	} else {
		t.Cost = cost.integer(-1, 0)
	}
	return t
}

func (c *compiler) by(n node) (by [][]field) {
	for _, item := range n.items(MaxBy) {
		var alternatives []field
		for _, name := range strings.SplitN(item.text(), "|", MaxBy) {
			name = strings.TrimSpace(name)
			base, net := strings.CutSuffix(name, ".net")
			f := field{name, c.attribute(item, base), net}
			if a := c.policy.attrs[f.attr]; net && a.kind != ipKind {
				item.fail(`.net needs an address; declare attributes = { %s = "ip" }`, a.name)
			}
			alternatives = append(alternatives, f)
		}
		by = append(by, alternatives)
	}
	// Sorted, so that reordering by keeps the counters.
	slices.SortStableFunc(by, func(a, b []field) int { return cmp.Compare(a[0].name, b[0].name) })
	return by
}

func (r *Rule) compileLimits(n node) (limits []algo.Limit) {
	for _, item := range n.items(MaxLimits) {
		l, err := r.parseLimit(item.text(), limits)
		if err != nil {
			item.fail("%v", err)
			continue
		}
		limits, r.concurrent = append(limits, l), r.concurrent || isConcurrent(l)
	}
	return limits
}

// parseLimit reads a limit that is to apply together with others.
func (r *Rule) parseLimit(text string, others []algo.Limit) (algo.Limit, error) {
	l, err := algo.Parse(text)
	switch {
	case err != nil:
	case l.Algorithm == algo.Leaky && !r.Accepts(&l):
		err = errors.New(`leaky takes no holds; use another algorithm, or charge = "now"`)
	case isConcurrent(l) && r.Charge.Spent():
		err = errors.New("a concurrent limit cannot be forced or always charged; move it to a rule of its own")
	case slices.ContainsFunc(others, func(o algo.Limit) bool { return bytes.Equal(o.Ident(), l.Ident()) }):
		err = fmt.Errorf("%s has the algorithm and period of an earlier limit, so they would share a counter; keep one", l)
	}
	return l, err
}

// likeLimit matches a mistyped limit. An error repeats nothing else, which may be a misplaced secret.
var likeLimit = regexp.MustCompile(`^([a-z]+:)?[0-9]{1,19}/[0-9a-z.]{0,10}$|^concurrent:[0-9]+$|[ ,](burst|queue|tz|round|day|month)=`)

// CheckOverride validates the limits that replace the rule's own for one key.
func (r *Rule) CheckOverride(texts [][]byte) error {
	if len(texts) > MaxLimits {
		return fmt.Errorf("an override has at most %d limits, not %d", MaxLimits, len(texts))
	}
	var limits []algo.Limit
	for i, text := range texts {
		l, err := r.parseLimit(string(text), limits)
		if err != nil && !likeLimit.Match(text) {
			return fmt.Errorf("limit %d is not written like 100/1m or fixed:1000/day", i+1)
		}
		if err != nil {
			return fmt.Errorf("limit %w", err)
		}
		if !r.Accepts(&l) {
			return fmt.Errorf("rule %s has no concurrent limit, so an override cannot add one", r.Name)
		}
		limits = append(limits, l)
	}
	return nil
}

// Accepts reports whether the rule can count with a limit's algorithm.
func (r *Rule) Accepts(l *algo.Limit) bool {
	if l.Algorithm == algo.Leaky {
		return r.Charge != ChargeCommit && r.Charge != ChargeFailure
	}
	return r.concurrent || !isConcurrent(*l)
}

func (c *compiler) tiers(r *Rule, n node) {
	if !n.get("tiers").present() && !n.get("tier_by").present() {
		return
	}
	by, tiers := n.need("tier_by", `"plan"`), n.need("tiers", `{ pro = ["1000/1m"], default = ["60/1m"] }`)
	if limits := n.get("limits"); limits.present() {
		limits.fail("cannot be used with tiers; move these limits into tiers.default")
	}
	r.tierBy, r.tiers = c.attribute(by, by.text()), map[string][]algo.Limit{}
	a := c.policy.attrs[r.tierBy]
	r.TierBy = a.name
	if a.kind > lowerKind {
		by.fail("%s has type %s; select tiers by a text or lower attribute", a.name, kindNames[a.kind])
	}
	for name, tier := range tiers.entries() {
		if a.kind == lowerKind && name != fold(name) {
			tier.fail("%s is compared in lower case; write %.64q", a.name, fold(name))
		}
		c.warnOfLookalike(tier, name)
		if name != "default" {
			r.tiers[name] = r.compileLimits(tier)
		}
	}
	def := tiers.need("default", `["60/1m"], or the name of a tier`)
	name, isText := def.v.(string)
	if limits, ok := r.tiers[name]; isText && ok {
		r.Limits = limits
	} else if ValidName(name) && !strings.Contains(name, ":") {
		def.unknown("tier", name, slices.Sorted(maps.Keys(r.tiers)))
	} else {
		r.Limits = r.compileLimits(def)
	}
}

// budget sets the rule's scope.
func (c *compiler) budget(r *Rule, n node) {
	r.OwnScope = scope(c.policy.Name, r.Name)
	for _, alternatives := range r.by {
		for _, f := range alternatives {
			r.keyShape += f.name + ":" + kindNames[c.policy.attrs[f.attr].kind]
			if bits := c.policy.attrs[f.attr].bits; bits != 0 && !f.net {
				r.keyShape += fmt.Sprint("/", bits)
			}
			r.keyShape += "|"
		}
		r.keyShape += ","
	}
	if r.Scope = r.OwnScope; r.Budget != "" {
		r.Scope = scope("", r.Budget)
		others := c.doc.Budgets[r.Budget]
		if others != nil && others[0].keyShape != r.keyShape {
			n.get("budget").fail("rule %s counts this budget by other attributes; give both the same by and attribute types", others[0].Name)
		}
		if r.Mode == Enforce {
			c.firstEnforced[r.Budget] = cmp.Or(c.firstEnforced[r.Budget], r)
			checkBudgetLimits(c.firstEnforced[r.Budget], r, n.get("limits"))
			if first := c.firstEnforced[r.Budget]; !first.sameBilling(&r.Billing) {
				n.get("budget").fail("rule %s counts this budget with another anchor, keep, notify or notify_left; give both the same", first.Name)
			}
		}
		checkBudgetBill(r, others, n.get("budget"))
		c.doc.Budgets[r.Budget] = append(others, r)
	}
	r.ScopeHash = siphash.Hash(0, 0, r.Scope)
	if c.doc.byScope[string(r.OwnScope)] = r; r.Budget != "" && r.Mode == Enforce {
		c.doc.byScope[string(r.Scope)] = c.firstEnforced[r.Budget]
	}
}

// checkBudgetLimits refuses rules of one budget that would charge different counters.
func checkBudgetLimits(first, r *Rule, n node) {
	counters := func(r *Rule) (all []string) {
		for _, l := range r.Limits {
			all = append(all, string(l.Ident()))
		}
		return slices.Sorted(slices.Values(all))
	}
	if first.Limits != nil && r.Limits != nil && !slices.Equal(counters(first), counters(r)) {
		n.fail("rule %s counts this budget as %v; use the same algorithms and periods, or the counters are not shared", first.Name, first.Limits)
	}
}

func (c *compiler) adaptive(r *Rule, n node) {
	if !n.present() {
		return
	}
	before := len(*n.problems)
	n.allow(adaptiveKeys)
	thresholds := func(key string, p99, errors float64) Signal {
		t := n.get(key)
		t.allow(thresholdKeys)
		return Signal{P99: t.get("p99_ms").fraction(p99, 0, maxP99), Errors: t.get("errors").fraction(errors, 0, 1)}
	}
	a := &Adaptive{
		Min: n.get("min").integer(1, 0), Max: n.need("max", "1000").integer(1, 1),
		step: n.get("step").integer(10, 1), factor: n.get("factor").fraction(0.7, 0, 0.999),
		interval: n.get("interval").duration(int64(10*time.Second), SignalTTL/2),
		healthy:  thresholds("increase_below", 200, 0.01), unhealthy: thresholds("decrease_above", 500, 0.05),
	}
	signal := c.signal(n)
	r.Adaptive, c.doc.Adaptive[signal] = a, append(c.doc.Adaptive[signal], r)
	switch {
	case len(*n.problems) > before:
	case len(r.Limits) != 1 || r.tiers != nil:
		n.fail("needs a starting value; give the rule exactly one limit and no tiers")
	case r.Limits[0].PerPeriod() < max(1, a.Min) || r.Limits[0].PerPeriod() > a.Max:
		n.fail("the limit %s is the starting value; keep it from %d to max = %d", r.Limits[0], max(1, a.Min), a.Max)
	default:
		for _, end := range []int64{max(1, a.Min), a.Max} {
			if _, err := algo.Parse(r.Limits[0].Resized(end)); err != nil {
				n.fail("%v; change min or max", err)
			}
		}
	}
}

func (c *compiler) signal(table node) string {
	name := table.need("signal", `"backend"`).name()
	c.doc.Signals[name] = append(c.doc.Signals[name], c.policy.Name)
	return name
}

func (c *compiler) shed(n node) *Shed {
	if !n.present() {
		return nil
	}
	n.allow(shedKeys)
	s := &Shed{
		Signal: []byte(c.signal(n)), priorities: map[string]int64{},
		attr: c.attribute(n.get("priority"), cmp.Or(n.get("priority").text(), "priority")),
		from: n.get("from").fraction(0.8, 0, maxLoad), step: n.get("step").fraction(0.1, 0, maxLoad),
		stale: n.get("stale").duration(int64(30*time.Second), SignalTTL),
	}
	for name, level := range n.get("priorities").entries() {
		s.priorities[name] = level.integer(0, 0)
	}
	return s
}
