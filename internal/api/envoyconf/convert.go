package envoyconf

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"limitd/internal/policy"
)

// envoyproxy/ratelimit walks a tree: at each level the exact value, else the first matching
// wildcard, else the bare key. Here each node with a limit becomes a rule, whose `when`
// is its path and whose `unless` lists the siblings that take precedence along that path.

type rule struct {
	Name     string                `toml:"name"`
	When     map[string]string     `toml:"when,inline"`
	Unless   []map[string][]string `toml:"unless,inline,omitempty"`
	By       []string              `toml:"by,omitempty"`
	Missing  string                `toml:"missing,omitempty"`
	Limits   []string              `toml:"limits,omitempty"`
	Mode     string                `toml:"mode,omitempty"`
	Replaces []string              `toml:"replaces,omitempty"`
	TierBy   string                `toml:"tier_by,omitempty"`
	Tiers    map[string][]string   `toml:"tiers,omitempty"`

	path, attributes []string
}

type table struct {
	Headers string  `toml:"headers"`
	Rules   []*rule `toml:"rule"`
}

// tiersFrom is the number of exact values of one key from which they share a rule.
const tiersFrom = 16

type converter struct {
	domain      string
	rules       []*rule
	named       map[string][]string // rules by rate_limit.name
	differences []string
}

// Convert returns a policy document and the ways in which it behaves differently. Documents
// of the same domain are merged.
func Convert(domains []Domain) (document []byte, differences []string, err error) {
	c := converter{differences: []string{
		"a denied request charges none of its descriptors; envoyproxy/ratelimit charges all of them",
		"a descriptor with hits_addend 0 is denied when nothing is left; envoyproxy/ratelimit denies it only above the limit",
		`a cost that does not fit is not recorded; add charge = "always" to count it as envoyproxy/ratelimit does, above all in rules that apply_on_stream_done reports to`,
		`denials add Retry-After; change headers to "none" or "all" for fewer or more headers`,
		"counters start at zero, and windows follow cluster time",
	}}
	trees, policies := map[string][]descriptor{}, map[string]table{}
	for _, d := range domains {
		trees[d.Domain] = append(trees[d.Domain], d.Descriptors...)
	}
	for _, domain := range slices.Sorted(maps.Keys(trees)) {
		c.domain, c.rules, c.named = domain, []*rule{}, map[string][]string{}
		if why := policy.Lookalike(domain); why != "" {
			c.differences = append(c.differences, "domain "+why)
		}
		if err := c.walk(&rule{When: map[string]string{}}, trees[domain]); err != nil {
			return nil, nil, err
		}
		for _, r := range c.rules {
			var replaced []string
			for _, name := range r.Replaces {
				replaced = append(replaced, c.named[name]...)
			}
			r.Replaces = replaced
		}
		c.rules = slices.DeleteFunc(c.rules, func(r *rule) bool { return r.Limits == nil && r.Tiers == nil && r.Replaces == nil })
		policies[Name(domain)] = table{"retry-after", c.rules}
	}
	if document, err = toml.Marshal(map[string]any{"policy": policies}); err != nil {
		return nil, nil, err
	}
	// Without this header, the output can be appended to another document.
	document = []byte(strings.TrimPrefix(string(document), "[policy]\n"))
	_, err = policy.Parse(document)
	if problems, ok := errors.AsType[policy.Problems](err); ok {
		return nil, nil, fmt.Errorf("the result is not a valid policy document: %s", problems[0].Text())
	}
	return document, c.differences, err
}

func (c *converter) place(r *rule) string {
	return fmt.Sprintf("domain %.64q, descriptor %.200q", c.domain, strings.Join(r.path, "."))
}

// walk adds the rules for the children of a node.
func (c *converter) walk(parent *rule, children []descriptor) error {
	seen, before := map[[2]string]bool{}, map[string][]string{} // by key: patterns that take precedence
	exact, tiered := map[string]int{}, map[string]*rule{}
	children = slices.Clone(children)
	slices.SortStableFunc(children, func(a, b descriptor) int { return cmp.Compare(a.rank(), b.rank()) })
	for _, d := range children {
		if d.fitsTier() {
			exact[d.Key]++
		}
	}
	for _, d := range children {
		r := parent.child(&d, before[d.Key])
		limit, err := d.limit()
		switch {
		case seen[[2]string{d.Key, d.Value}]:
			err = errors.New("it is given twice")
		case len(r.path) > maxDepth:
			err = fmt.Errorf("descriptors may be nested %d deep", maxDepth)
		case len(c.rules) > policy.MaxRules:
			err = fmt.Errorf("the domain needs more than %d rules; split it", policy.MaxRules)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", c.place(r), err)
		}
		if seen[[2]string{d.Key, "*"}] {
			continue // nothing gets past that sibling
		}
		seen[[2]string{d.Key, d.Value}], before[d.Key] = true, append(before[d.Key], pattern(d.Value))
		c.compare(r, &d)
		if d.fitsTier() && exact[d.Key] >= tiersFrom {
			if tiered[d.Key] == nil {
				t := parent.child(&descriptor{Key: d.Key}, nil)
				t.TierBy, t.Tiers = t.By[len(t.By)-1], map[string][]string{"default": {}}
				c.add(t, strings.Join(t.path, ".")+".listed")
				tiered[d.Key] = t
			}
			tiered[d.Key].Tiers[d.Value] = []string{limit}
		} else if d.RateLimit != nil {
			c.addLimit(r, &d, limit)
		}
		if err := c.walk(r, d.Descriptors); err != nil {
			return err
		}
	}
	return nil
}

func (d *descriptor) rank() int {
	return slices.Index([]bool{d.exact(), d.wildcard(), true}, true)
}

func (d *descriptor) fitsTier() bool {
	r := d.RateLimit
	return d.exact() && d.Value != "default" && !d.ShadowMode && r != nil && !r.Unlimited && r.Name == "" && r.Replaces == nil
}

// child returns the conditions and key of a node below r.
func (r *rule) child(d *descriptor, before []string) *rule {
	name := Attribute(d.Key, r.attributes)
	x := &rule{
		When: maps.Clone(r.When), Unless: slices.Clip(r.Unless), By: slices.Clip(r.By), Missing: r.Missing,
		path:       append(slices.Clip(r.path), strings.TrimSuffix(d.Key+"_"+d.Value, "_")),
		attributes: append(slices.Clip(r.attributes), name),
	}
	x.When[Shape] = strings.Join(x.attributes, ",")
	if d.Value != "" && d.Value != "*" {
		x.When[name] = pattern(d.Value)
	}
	if !d.exact() && before != nil {
		x.Unless = append(x.Unless, map[string][]string{name: before})
	}
	if !d.exact() && !d.ShareThreshold {
		x.By, x.Missing = append(x.By, name), "shared" // an empty value is counted too
	}
	return x
}

func (c *converter) add(r *rule, name string) {
	r.Name = Name(name)
	for n := 2; slices.ContainsFunc(c.rules, func(other *rule) bool { return other.Name == r.Name }); n++ {
		r.Name = Name(fmt.Sprint(name, ":", n))
	}
	c.rules = append(c.rules, r)
}

func (c *converter) addLimit(r *rule, d *descriptor, limit string) {
	if d.ShadowMode {
		r.Mode = "shadow"
	}
	for _, other := range d.RateLimit.Replaces {
		r.Replaces = append(r.Replaces, other.Name)
	}
	name := d.RateLimit.Name
	if limit != "" || r.Replaces != nil {
		c.add(r, cmp.Or(name, strings.Join(r.path, ".")))
	}
	if limit != "" {
		r.Limits = []string{limit}
	}
	if limit != "" && name != "" {
		c.named[name] = append(c.named[name], r.Name)
	}
}

// compare records how one descriptor will behave differently.
func (c *converter) compare(r *rule, d *descriptor) {
	note := func(applies bool, text string) {
		if applies {
			c.differences = append(c.differences, c.place(r)+": "+text)
		}
	}
	l := cmp.Or(d.RateLimit, &rateLimit{})
	note(d.RateLimit != nil && !l.Unlimited && l.RequestsPerUnit == 0, "requests_per_unit is 0 or missing, so every request is denied, as in envoyproxy/ratelimit")
	for _, text := range []string{d.Key, d.Value} {
		why := policy.Lookalike(text)
		note(why != "", why)
	}
	note(UnitSeconds[strings.ToUpper(l.Unit)] == 1 && int64(l.RequestsPerUnit) > maxRate*int64(max(1, l.UnitMultiplier)),
		"the rate is lowered to 1000000000 a second, the highest that a limit can have")
	note(d.QuotaMode, "quota_mode is dropped, so this limit denies even if other descriptors have room")
	note(d.ShadowMode, "in shadow mode, the status has no limit or remaining count")
	note(d.ShadowMode && l.Replaces != nil, "replaces has no effect until the rule is enforced")
	note(l.Unlimited, "limit_remaining of an unlimited descriptor is 0, not 4294967295")
	note(d.DetailedMetric || d.ValueToMetric, "metrics are by rule, not by value; RL.TOP lists the denied values")
	note(d.Metadata != nil, "metadata is dropped")
	note(strings.EqualFold(l.Unit, "month"), "a month is 30 days; for calendar months, write fixed:N/month")
	note(strings.Contains(strings.TrimSuffix(d.Value, "*"), "*"), "every * is a wildcard; older releases of envoyproxy/ratelimit accept only a final one")
}

var globEscaper = strings.NewReplacer(`\`, `\\`, `?`, `\?`, `[`, `\[`)

// pattern escapes everything in a value that a matcher would interpret, except *.
func pattern(value string) string {
	if _, err := netip.ParsePrefix(value); err == nil {
		return strings.Replace(value, "/", `\/`, 1)
	}
	if value = globEscaper.Replace(value); strings.HasPrefix(value, "@") {
		return `\` + value
	}
	return value
}
