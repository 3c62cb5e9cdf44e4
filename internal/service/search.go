package service

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/limiter"
)

// Limits of a search.
const (
	maxSearchedAttributes = 32
	maxCombinations       = 20   // keys of several attributes that are looked up
	maxCandidates         = 1000 // from which those are picked
	searchPage            = 2000 // keys between two looks at the clock
)

// Search is what is stored about a value whose attribute is not known.
type Search struct {
	Matches []Match  // the denied first
	Idle    []string // the attributes that fit the value, and have nothing on it

	Untried    int      // further attributes that fit
	Unlisted   bool     // further keys of several attributes have the value
	Unsearched []string // policies whose keys of several attributes were not all looked at
}

// Match is a caller who has usage, a ban, an override or a denial of their own.
type Match struct {
	Attrs []policy.Attr
	Standing
}

// Search tries a value, which may be quoted, under each attribute that fits it. Keys of several
// attributes have no index, so it scans for those until the deadline.
func (s *Service) Search(u *auth.User, value []byte, deadline time.Time) (x Search, err error) {
	if err := s.mayListNow(u); err != nil {
		return x, err
	}
	if len(value) == 0 {
		return x, errors.New("the value is empty")
	}
	if len(value) > policy.MaxValue {
		return x, fmt.Errorf("the value has %d bytes; the limit is %d", len(value), policy.MaxValue)
	}
	doc, _ := s.Policies()
	names := fittingAttributes(doc, u, value)
	x.Untried = max(0, len(names)-maxSearchedAttributes)
	names = names[:len(names)-x.Untried]

	var callers [][]policy.Attr
	for _, name := range names {
		callers = append(callers, []policy.Attr{{Name: []byte(name), Value: value}})
	}
	scan := combinations{Service: s, user: u, doc: doc, deadline: deadline, urgent: map[string]bool{}}
	if x.Unsearched, err = scan.run(slices.Concat(callers...)); err != nil {
		return x, err
	}
	x.Unlisted = len(scan.keys) > maxCombinations
	for _, key := range scan.mostUrgent() {
		callers = append(callers, policy.SplitKey(key))
	}

	for _, attrs := range callers {
		found, err := s.StandingOf(u, attrs)
		if err != nil {
			return x, err
		}
		if len(attrs) > 1 {
			found.keepOnly(attrs)
		}
		if found.inUse() {
			x.Matches = append(x.Matches, Match{Attrs: attrs, Standing: found})
		} else if len(attrs) == 1 {
			x.Idle = append(x.Idle, string(attrs[0].Name))
		}
	}
	slices.SortStableFunc(x.Matches, func(a, b Match) int { return min(1, len(b.Denials)) - min(1, len(a.Denials)) })
	return x, nil
}

func (x *Standing) inUse() bool {
	own := func(d Denial) bool { return d.Cause != causeCapacity && d.Cause != causeOther } // those deny any value
	return len(x.Usage)+len(x.Bans)+len(x.Overrides) > 0 || slices.ContainsFunc(x.Denials, own)
}

// keepOnly drops what is stored under a part of the attributes.
func (x *Standing) keepOnly(attrs []policy.Attr) {
	isPart := func(key string) bool { return len(policy.SplitKey(key)) < len(attrs) }
	x.Bans = nil
	x.Usage = slices.DeleteFunc(x.Usage, func(u limiter.Usage) bool { return isPart(u.Key) })
	x.Overrides = slices.DeleteFunc(x.Overrides, func(o limiter.Override) bool { return isPart(o.Key) })
	x.Denials = slices.DeleteFunc(x.Denials, func(d Denial) bool { return isPart(d.Key) })
}

// fittingAttributes returns the attributes of the user's policies that can have a value, first those that rules count by.
func fittingAttributes(doc *policy.Document, u *auth.User, value []byte) (names []string) {
	const counted, other = 1, 2
	rank, likePath := map[string]int{}, bytes.HasPrefix(policy.Unquote(string(value)), []byte("/"))
	for _, name := range doc.Names() {
		if !u.MayUsePolicy(name) {
			continue
		}
		p := doc.Policies[name]
		keyed := p.KeyAttributes()
		for _, a := range p.Attributes() {
			if rank[a] == counted || policy.IsPath(p.TypeOf(a)) && !likePath {
				continue
			}
			if _, err := doc.Targets(name, policy.Attr{Name: []byte(a), Value: value}); err != nil {
				continue
			}
			if rank[a] == 0 {
				names = append(names, a)
			}
			rank[a] = other
			if slices.Contains(keyed, a) || slices.Contains(keyed, a+".net") {
				rank[a] = counted
			}
		}
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(rank[a]-rank[b], cmp.Compare(a, b)) })
	return names
}

// combinations collects the keys of several attributes that have a value.
type combinations struct {
	*Service
	user     *auth.User
	doc      *policy.Document
	deadline time.Time

	keys   []string
	urgent map[string]bool // by key: it is blocked, exhausted or overridden
}

// run returns the policies that it could not search to the end.
func (c *combinations) run(attrs []policy.Attr) (unsearched []string, err error) {
	for _, name := range c.doc.Names() {
		p := c.doc.Policies[name]
		if !c.user.MayUsePolicy(name) {
			continue
		}
		var targets []policy.Target
		rules, keyed := combiningRules(p), p.KeyAttributes()
		for _, a := range attrs {
			if slices.Contains(keyed, string(a.Name)) || slices.Contains(keyed, string(a.Name)+".net") {
				fitting, _ := c.doc.Targets(name, a) // the value may fit only another policy's type
				targets = append(targets, fitting...)
			}
		}
		if rules != nil && targets != nil && !c.scan(p, rules, targets) {
			unsearched = append(unsearched, name)
		}
	}
	if unsearched == nil {
		return nil, nil
	}
	// The feed is short, and names those who were blocked or given an override lately.
	for _, a := range attrs {
		feed, err := c.Events(c.user, EventQuery{Attrs: []policy.Attr{a}, Last: true}, nil)
		if err != nil {
			return nil, err
		}
		for _, e := range slices.Backward(feed.Events) {
			if e.Policy != "" {
				c.add(e.Key, e.Type == "block" || e.Type == "override")
			}
		}
	}
	return unsearched, nil
}

// combiningRules returns the rules that count by more than one attribute.
func combiningRules(p *policy.Policy) (rules []*policy.Rule) {
	keyed := p.KeyAttributes()
	for _, r := range p.Rules {
		_, shared := p.AttrsOf(r.Name, nil)
		single := slices.ContainsFunc(keyed, func(name string) bool { return r.Fits(policy.BanKey(name + "=x")) })
		if !shared && !single {
			rules = append(rules, r)
		}
	}
	return rules
}

// scan reports whether it has seen all keys of the rules.
func (c *combinations) scan(p *policy.Policy, rules []*policy.Rule, targets []policy.Target) bool {
	consider := func(key string, urgent bool) {
		if slices.ContainsFunc(targets, func(t policy.Target) bool { return t.NamedBy(key) }) {
			c.add(key, urgent)
		}
	}
	complete := c.pages(func(cursor uint64) uint64 {
		overrides, next := c.full.Overrides(p, cursor)
		for _, o := range overrides {
			consider(o.Key, true)
		}
		return next
	})
	for _, r := range rules {
		complete = complete && c.pages(func(cursor uint64) uint64 {
			rows, next, _ := c.full.Usage(p, limiter.UsageQuery{Rule: r.Name, Cursor: cursor, Count: searchPage})
			for _, row := range rows {
				consider(row.Key, row.State != "ok")
			}
			return next
		})
	}
	return complete
}

// pages reports whether a listing has ended before the deadline.
func (c *combinations) pages(read func(cursor uint64) uint64) bool {
	for cursor := uint64(0); time.Now().Before(c.deadline); {
		cursor = read(cursor)
		if cursor == 0 {
			return true
		}
	}
	return false
}

// add keeps up to maxCandidates keys, and as many more that are urgent.
func (c *combinations) add(key string, urgent bool) {
	was, known := c.urgent[key]
	full := len(c.keys) >= 2*maxCandidates || len(c.keys) >= maxCandidates && !urgent
	if len(policy.SplitKey(key)) < 2 || !known && full {
		return
	}
	if !known {
		c.keys = append(c.keys, key)
	}
	c.urgent[key] = was || urgent
}

func (c *combinations) mostUrgent() []string {
	rank := map[bool]int{true: 0, false: 1}
	slices.SortStableFunc(c.keys, func(a, b string) int { return rank[c.urgent[a]] - rank[c.urgent[b]] })
	return c.keys[:min(len(c.keys), maxCombinations)]
}
