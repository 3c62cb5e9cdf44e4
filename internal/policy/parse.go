package policy

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/nyaruka/phonenumbers"
)

// compiler builds a document.
type compiler struct {
	doc       *Document
	lists     node
	listNames []string
	sets      map[attribute]*set // compiled lists; the name is the list's
	entries   int                // of those sets
	used      map[string]bool    // attributes that its conditions and rules name
	uses      attrSet            // those of the rule or exemption being compiled
	policy    *Policy            // being compiled

	firstEnforced map[string]*Rule // of each budget
	resets        []reset
}

// maxListEntries bounds the entries of all lists, counted once for each type they are used with.
const maxListEntries = 250_000

// Parse compiles a new document. The error is a [Problems].
func Parse(text []byte) (*Document, error) {
	doc, err := Load(text)
	if err == nil && doc.Unsafe != nil {
		return nil, doc.Unsafe
	}
	return doc, err
}

// Load is Parse for a document that an earlier release may have stored; see Document.Unsafe.
func Load(text []byte) (*Document, error) {
	tree, err := decode(text)
	if err != nil {
		return nil, err
	}
	var problems Problems
	root := node{v: tree, problems: &problems}
	root.allow(documentKeys)
	c := compiler{
		doc:   &Document{Policies: map[string]*Policy{}, Adaptive: map[string][]*Rule{}, Budgets: map[string][]*Rule{}, Signals: map[string][]string{}, byScope: map[string]*Rule{}},
		lists: root.get("lists"), sets: map[attribute]*set{}, firstEnforced: map[string]*Rule{},
	}
	for name, list := range c.lists.entries() {
		c.listNames = append(c.listNames, list.checkName(name))
	}
	policies := root.get("policy")
	if !policies.present() && problems == nil {
		root.fail("the document has no policy; add [[policy.NAME.rule]], or write only [policy] to remove all policies")
	}
	for name, n := range policies.entries() {
		if len(c.doc.Policies) == MaxPolicies {
			n.fail("the document has too many policies; use at most %d", MaxPolicies)
			break
		}
		c.doc.Policies[name] = c.compilePolicy(n.checkName(name), n)
	}
	c.checkResets()
	c.shareKeep()
	c.separateProfiles()
	if problems != nil {
		return nil, append(problems, c.doc.Unsafe...).locate(withoutBOM(text))
	}
	c.doc.Unsafe, c.doc.Warnings = c.doc.Unsafe.locate(withoutBOM(text)), c.doc.Warnings.locate(withoutBOM(text))
	return c.doc, nil
}

func (c *compiler) compilePolicy(name string, n node) *Policy {
	n.allow(policyKeys)
	p := &Policy{
		Name: name, index: map[string]int{},
		OnError:  OnError(n.get("on_error").choice(onErrorNames)),
		OnExpiry: OnExpiry(n.get("on_expiry").choice(onExpiryNames)),
		Headers:  Headers(n.get("headers").choice(headerNames)),
		Refunds:  n.get("refunds").boolean(),
		Regional: regional(n.get("regional")),
	}
	c.doc.NeedsLevel5 = c.doc.NeedsLevel5 || n.get("refunds").present() || p.Regional > 0
	c.doc.NeedsLevel6 = c.doc.NeedsLevel6 || n.get("on_expiry").present()
	c.doc.HasRegional = c.doc.HasRegional || p.Regional > 0
	c.doc.ChargesHolds = c.doc.ChargesHolds || p.OnExpiry == ExpiryCharges
	if d := n.get("durability"); d.present() {
		p.Durability, c.doc.NeedsLevel4 = Sync+Durability(d.choice(durabilityNames)), true
	}
	c.policy, c.used = p, map[string]bool{}
	for name, typ := range n.get("attributes").entries() {
		i := c.attribute(typ, name)
		c.declare(&p.attrs[i], typ)
	}
	p.RequestHeaders = c.requestSources(n.get("request_headers"))
	p.RequestQuery = c.requestSources(n.get("request_query"))
	c.doc.NeedsLevel4 = c.doc.NeedsLevel4 || n.get("request_query").present()
	clear(c.used)
	c.uses = 0
	p.exempt = c.condition(n.get("exempt"))
	p.exemptUses, p.enforcedUses = c.uses, c.uses
	if !n.get("rule").present() {
		n.fail("the policy has no rule; add [[%s.rule]], or write rule = [] to admit every call", n.path)
	}
	items := n.get("rule").items(MaxRules)
	for _, item := range items {
		c.uses = 0
		r := c.compileRule(item)
		r.uses = c.uses
		if r.Mode == Enforce && r.rollout > 0 {
			p.enforcedUses |= r.uses
		}
		if r.Name != "" && slices.ContainsFunc(p.Rules, func(other *Rule) bool { return other.Name == r.Name }) {
			item.get("name").fail("the policy already has a rule %q; choose another name", r.Name)
		}
		if r.Budget != "" && p.OnError != FailClosed {
			n.get("on_error").fail(`rule %s spends a budget, which must not be exceeded; use "closed"`, r.Name)
		}
		c.review(r, item)
		p.Rules = append(p.Rules, r)
	}
	c.checkReplaces(items)
	c.warnOfUnbilled(items)
	c.checkDeclarations(n.get("attributes"))
	reviewOnError(p, n.get("on_error").into(&c.doc.Warnings))
	reviewOnExpiry(p, n.get("on_expiry").into(&c.doc.Warnings))
	reviewRegional(p, n.get("regional").into(&c.doc.Warnings))
	return p
}

// requestSources reads a table that says which part of a request supplies each attribute.
func (c *compiler) requestSources(n node) map[string]string {
	sources := map[string]string{}
	for name, source := range n.entries() {
		c.attribute(source, name)
		sources[name] = source.name()
		if slices.Contains([]string{"ip", "method", "host", "path"}, name) {
			source.fail("forward-auth supplies %s itself; choose another name for this attribute", name)
		}
		if _, taken := c.policy.RequestHeaders[name]; taken {
			source.fail(`request_headers supplies %[1]s already; choose another name, and count by "%[1]s|NAME"`, name)
		}
	}
	return sources
}

// checkDeclarations finds a misspelt declaration, which would silently leave the intended
// attribute without normalisation. Other unused declarations are harmless.
func (c *compiler) checkDeclarations(declared node) {
	plain := slices.DeleteFunc(slices.Sorted(maps.Keys(c.used)), func(name string) bool { return declared.get(name).present() })
	for _, a := range c.policy.attrs {
		if n := declared.get(a.name); n.present() && !c.used[a.name] {
			if meant := closest(a.name, plain); meant != "" {
				n.fail("is not used, and %[1]s is not declared; did you mean %[1]q? If not, remove this declaration", meant)
			}
		}
	}
}

// attribute returns the index of an attribute, and adds it as text if it is new.
func (c *compiler) attribute(at node, name string) int {
	p := c.policy
	c.used[name] = true
	if i, ok := p.index[name]; ok {
		c.uses |= 1 << i
		return i
	}
	if len(p.attrs) == MaxAttributes {
		at.fail("the policy has too many attributes; use at most %d", MaxAttributes)
		return 0
	}
	if base, ok := strings.CutSuffix(name, ".net"); ok {
		at.fail(`.net works only in by, on an address; declare attributes = { %.64q = "ip" } and match it with a CIDR range`, base)
	}
	c.uses |= 1 << len(p.attrs)
	p.index[name] = len(p.attrs)
	p.attrs = append(p.attrs, attribute{name: at.checkName(name)})
	return len(p.attrs) - 1
}

func (c *compiler) declare(a *attribute, n node) {
	if length, ok := strings.CutPrefix(n.text(), "ip/"); ok {
		a.kind, c.doc.NeedsLevel4 = ipKind, true
		if bits, err := strconv.Atoi(length); err != nil || bits < netBits || bits > 128 {
			n.fail(`the length of an IPv6 prefix must be %d to 128, as in "ip/56"`, netBits)
		} else if bits != defaultBits {
			a.bits = bits
		}
	} else if region, ok := strings.CutPrefix(n.text(), "phone:"); !ok {
		a.kind = kind(n.choice(kindNames))
		c.doc.NeedsLevel5 = c.doc.NeedsLevel5 || a.kind == lowerPathKind
	} else if a.kind, a.region = phoneKind, strings.ToUpper(region); !phonenumbers.GetSupportedRegions()[a.region] {
		n.fail(`unknown region %.64q; use a two-letter ISO 3166 code, as in "phone:GB"`, region)
	}
}

func (c *compiler) condition(n node) (cond condition) {
	for _, table := range n.items(MaxPatterns) {
		var all []matcher
		for name, patterns := range table.entries() {
			all = append(all, c.matcher(c.attribute(patterns, name), patterns))
		}
		if all == nil {
			table.fail(`an empty table would match every call; name an attribute, as in { plan = "free" }`)
		}
		cond = append(cond, all)
	}
	return cond
}

func (c *compiler) matcher(attr int, n node) matcher {
	a := &c.policy.attrs[attr]
	var own []node
	sets := map[*set]bool{}
	for _, item := range n.items(maxListEntries) {
		if s, _ := item.v.(string); strings.HasPrefix(s, "@") {
			sets[c.list(item, a, s[1:])] = true
		} else {
			own = append(own, item)
		}
	}
	if own != nil {
		sets[c.compileSet(a, own)] = true
	}
	scanned := 0
	for s := range sets {
		scanned += max(1, len(s.globs))
	}
	if scanned > MaxPatterns {
		n.fail("has %d globs and lists; use at most %d, or exact values", scanned, MaxPatterns)
	}
	return matcher{attr, slices.Collect(maps.Keys(sets))}
}

// list compiles a named list for the type of an attribute, once.
func (c *compiler) list(at node, a *attribute, name string) *set {
	key, n := attribute{name: name, kind: a.kind, region: a.region}, c.lists.get(name)
	if !n.present() {
		at.unknown("list", name, c.listNames)
	}
	if c.sets[key] == nil {
		items := n.items(maxListEntries - c.entries)
		c.sets[key], c.entries = c.compileSet(a, items), c.entries+len(items)
	}
	return c.sets[key]
}

func (c *compiler) compileSet(a *attribute, items []node) *set {
	s := &set{exact: map[string]bool{}}
	for _, item := range items {
		switch item.v.(type) {
		case int64, bool:
			item.v = fmt.Sprint(item.v)
		}
		if pattern := item.text(); strings.HasPrefix(pattern, "@") {
			item.fail(`a list cannot include another; name both in the matcher, or write \@ for a literal @`)
		} else if err := s.add(a, pattern); err != nil {
			item.fail("%v", err)
		} else if a.kind == textKind || a.kind.isPath() {
			c.warnOfLookalike(item, pattern)
		}
	}
	s.finish()
	return s
}
