package policy

import (
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"github.com/dchest/siphash"

	"limitd/algo"
)

// Request is the input of [Plan.Make].
type Request struct {
	Attrs   []Attr
	Cost    int64
	NoHold  bool // the call charges and has no hold, which some rules need
	Explain bool // return a step for every rule, with the reason if it does not apply; Attrs may be a printed key

	OwnLimit string // if set, it applies instead of the rules
}

// Plan lists the rules that apply to a call. It keeps its memory from one call to the next.
type Plan struct {
	Exempt bool
	Steps  []Step
	// Waived are the enforced rules that have a key for the call but do not limit it: they are
	// replaced, outside their rollout or without their cost. A ban on that key still denies.
	Waived []Step

	policy   *Policy
	values   []value
	invalid  attrSet // the values that have an error
	explain  bool
	buf      []byte
	replaces []string // of the enforced steps
}

// attrSet has a bit for each attribute of a policy.
type attrSet uint64

// Step is a rule applied to one call.
type Step struct {
	Rule     *Rule
	Key      []byte
	Limits   []algo.Limit
	Cost     int64
	Priority int64 // for Rule.Shed
	Profile
	Mode    Mode   // Shadow for a key outside the rollout
	Skipped string // with Request.Explain: why the rule does not apply

	err error // fails the call, unless the rule is replaced
}

// CostFor is the cost of the step under one of its limits.
func (s *Step) CostFor(l *algo.Limit) int64 {
	if l.Algorithm == algo.Concurrent && s.Rule.Cost < 0 && s.Rule.CostAttribute == "" {
		return 1
	}
	return s.Cost
}

// OverrideKey is the key under which the step's override is stored.
func (s *Step) OverrideKey() []byte {
	if s.Mode == Enforce || s.Rule.Budget == "" {
		return s.Key
	}
	return slices.Concat(s.Rule.Scope, s.Key[len(s.Rule.OwnScope):])
}

// Make plans a call. The error names the attribute or rule that makes the call invalid.
func (pl *Plan) Make(p *Policy, q Request) error {
	if err := pl.Match(p, q); err != nil {
		return err
	}
	pl.Yield(pl)
	return pl.Finish()
}

// Match is the first part of Make. The plans of one call then yield to each other, and finish.
func (pl *Plan) Match(p *Policy, q Request) error {
	pl.normalise(p, q.Attrs, q.Explain)
	if err := pl.invalidAmong(p.exemptUses); err != nil {
		return err
	}
	pl.Exempt, pl.explain = p.exempt.holds(pl.values), q.Explain
	pl.Steps, pl.Waived, pl.replaces = pl.Steps[:0], pl.Waived[:0], pl.replaces[:0]
	for _, r := range p.Rules {
		pl.match(r, &q)
	}
	if q.OwnLimit != "" && !pl.Exempt {
		return pl.makeOwn(&q)
	}
	return nil
}

// match adds the step of one rule.
func (pl *Plan) match(r *Rule, q *Request) {
	invalid := pl.invalidAmong(r.uses)
	applies := !pl.Exempt && (r.when == nil || r.when.holds(pl.values)) && !r.unless.holds(pl.values)
	if !applies && invalid == nil {
		if q.Explain {
			pl.Steps = append(pl.Steps, Step{Rule: r, Mode: r.Mode, Skipped: pl.mismatch(r)})
		}
		return
	}
	s := Step{Rule: r, Mode: r.Mode, Limits: r.Limits, Cost: q.Cost}
	absent := pl.identify(&s)
	bannable := applies && absent == nil && r.Mode == Enforce
	waived := Step{Rule: r, Key: s.Key}
	err := invalid
	if absent == nil && err == nil {
		absent, err = pl.fill(&s, q)
	}
	optional := s.Mode != Enforce || invalid == nil && absent != nil && r.missing == missingSkip
	if invalid == nil && absent != nil && (q.Explain || !optional) {
		err = pl.missingError(r, absent)
	}
	complete := err == nil && absent == nil
	if bannable && (s.Mode != Enforce || !complete) {
		pl.Waived = append(pl.Waived, waived)
	}
	switch {
	case complete && s.Mode == Enforce:
		pl.replaces = append(pl.replaces, r.replaces...)
	case complete:
	case q.Explain && (optional || invalid == nil):
		s.Skipped = err.Error()
	case optional:
		return // shadow and flag rules never fail a call
	default:
		s.err = err
	}
	pl.Steps = append(pl.Steps, s)
}

// Finish returns the error of the first enforced rule that is left, and drops the flag and
// shadow rules beyond MaxMatched that have no totals. Flag rules go first, because the reply names them.
func (pl *Plan) Finish() error {
	var count [Flag + 1]int
	for i := range pl.Steps {
		s := &pl.Steps[i]
		if s.err != nil {
			return s.err
		}
		count[s.Mode]++
	}
	switch {
	case pl.explain:
	case count[Enforce] > MaxMatched:
		return fmt.Errorf("%d rules of policy %s apply to the call; the limit is %d", count[Enforce], pl.policy.Name, MaxMatched)
	case count[Shadow]+count[Flag] > MaxMatched:
		room := [...]int{Enforce: MaxMatched, Flag: MaxMatched, Shadow: MaxMatched - count[Flag]}
		pl.Steps = slices.DeleteFunc(pl.Steps, func(s Step) bool {
			room[s.Mode]--
			return room[s.Mode] < 0 && s.Rule.Keep == 0
		})
	}
	return nil
}

// normalise begins a plan with the attributes that the policy uses. Others are ignored, so
// that removing a rule does not break its callers. An invalid value is an error only for the
// rules that use it. printed also accepts the forms that FormatKey writes.
func (pl *Plan) normalise(p *Policy, attrs []Attr, printed bool) {
	pl.policy, pl.buf, pl.invalid = p, pl.buf[:0], 0
	pl.values = append(pl.values[:0], make([]value, len(p.attrs))...)
	if printed {
		attrs = p.expand(attrs)
	}
	for _, a := range attrs {
		i, used := p.index[string(a.Name)]
		if !used {
			continue
		}
		var v value
		var err error
		switch {
		case pl.values[i].given:
			v.err = fmt.Errorf("attribute %s is given twice", a.Name)
		case len(a.Value) == 0:
		case printed:
			v, err = p.attrs[i].readPrinted(&pl.buf, a.Value)
		default:
			v, err = p.attrs[i].normalise(&pl.buf, a.Value)
		}
		if err != nil {
			v = value{err: fmt.Errorf("attribute %s: %w", a.Name, err)}
		}
		if v.err != nil {
			pl.invalid |= 1 << i
		}
		v.given = true
		pl.values[i] = v
	}
}

// invalidAmong returns the error of the first invalid attribute in a set, or nil.
func (pl *Plan) invalidAmong(uses attrSet) error {
	if uses&pl.invalid == 0 {
		return nil
	}
	return pl.values[bits.TrailingZeros64(uint64(uses&pl.invalid))].err
}

// identify sets the step's key and mode, and returns the attributes that the key lacks.
func (pl *Plan) identify(s *Step) (absent []field) {
	r, from := s.Rule, len(pl.buf)
	pl.buf, absent = r.appendKey(append(pl.buf, r.Scope...), pl.values)
	s.Key = slices.Clip(pl.buf[from:])
	if !r.rolledOut(s.Key) {
		s.Mode = Shadow
	}
	if r.missing == missingShared {
		return nil
	}
	return absent
}

func (r *Rule) rolledOut(key []byte) bool {
	return r.rollout >= million || int64(siphash.Hash(0, 0, key)%million) < r.rollout
}

// fill completes the step of a matching rule, or returns the attributes that it lacks.
func (pl *Plan) fill(s *Step, q *Request) (absent []field, err error) {
	r := s.Rule
	if s.Mode != Enforce && r.Budget != "" { // it must not spend the real budget
		s.Key = slices.Concat(r.OwnScope, s.Key[len(r.Scope):])
	}
	if r.tiers != nil {
		if limits, ok := r.tiers[string(pl.values[r.tierBy].text)]; ok {
			s.Limits, s.Tier = limits, pl.values[r.tierBy].text
		}
	}
	if r.Anchor != "" {
		absent, err = pl.anchor(s, q)
		// A rule that cannot fail the call still bills it, in the period of the caller's last anchor.
		if s.Mode != Enforce && r.Keep > 0 && (err != nil || r.missing != missingSkip) {
			absent, err = nil, nil
		}
		if absent != nil || err != nil {
			return absent, err
		}
	}
	if r.Cost >= 0 {
		s.Cost = r.Cost
	} else if r.CostAttribute != "" {
		if s.Cost, absent, err = pl.number(r.costAttr, nil); absent != nil && q.Explain && r.missing != missingSkip {
			s.Cost, absent = q.Cost, nil // looking up a caller's usage needs no cost
		}
	}
	if q.Cost < 0 {
		s.Cost = min(s.Cost, -s.Cost)
	}
	if r.Shed != nil && absent == nil && err == nil {
		s.Priority, absent, err = pl.number(r.Shed.attr, r.Shed.priorities)
	}
	if q.NoHold && err == nil && (r.Charge == ChargeFailure || r.concurrent) {
		err = fmt.Errorf("rule %s counts failures or concurrent calls, so the call needs HOLD name ttl (HTTP: hold and ttl; Go: Reserve)", r.Name)
	}
	return absent, err
}

func isConcurrent(l algo.Limit) bool { return l.Algorithm == algo.Concurrent }

// number reads an attribute that holds a whole number or one of the names.
func (pl *Plan) number(attr int, names map[string]int64) (int64, []field, error) {
	text := pl.values[attr].text
	if len(text) == 0 {
		return 0, []field{{attr: attr}}, nil
	}
	if n, ok := names[string(text)]; ok {
		return n, nil, nil
	}
	n, err := strconv.ParseUint(string(text), 10, 63)
	if err == nil {
		return int64(n), nil, nil
	}
	want := "a whole number, 0 or more"
	if len(names) > 0 {
		want += ", or a name in the rule's priorities"
	}
	if pl.explain { // see readPrinted
		return 0, nil, fmt.Errorf("attribute %s: the value is not %s", pl.policy.attrs[attr].name, want)
	}
	return 0, nil, fmt.Errorf("attribute %s: %.64q is not %s", pl.policy.attrs[attr].name, text, want)
}

func (pl *Plan) missingError(r *Rule, absent []field) error {
	var names []string
	for _, f := range absent {
		names = append(names, pl.policy.attrs[f.attr].name)
	}
	return fmt.Errorf("attribute %s is missing: rule %s needs it", strings.Join(names, " or "), r.Name)
}

// mismatch says why a rule's conditions exclude the call.
func (pl *Plan) mismatch(r *Rule) string {
	switch {
	case pl.Exempt:
		return "the caller is exempt"
	case r.unless.holds(pl.values):
		return "unless matches"
	}
	return "when does not match attribute " + pl.policy.attrs[firstMismatch(r.when[0], pl.values)].name
}

// KeyOf returns the key that attributes have under a rule, whatever its conditions. They
// may be a printed key. It is an error if the key needs an attribute that is absent.
func (p *Policy) KeyOf(r *Rule, attrs []Attr) ([]byte, error) {
	var pl Plan
	pl.normalise(p, attrs, true)
	if err := pl.invalidAmong(r.uses); err != nil {
		return nil, err
	}
	key, absent := r.appendKey(slices.Clone(r.Scope), pl.values)
	for _, f := range absent {
		if pl.values[f.attr].subnet {
			return nil, fmt.Errorf("attribute %s is a range, but rule %s counts each address; %s", f.name, r.Name, rangesNeedBans)
		}
	}
	if absent != nil && (r.missing != missingShared || !pl.values[absent[0].attr].given) {
		return nil, pl.missingError(r, absent)
	}
	if len(r.by) == 0 && len(attrs) > 0 {
		return nil, fmt.Errorf("rule %s has one counter for all callers; give no attributes to select it", r.Name)
	}
	return key, nil
}

// perCaller reports whether the rule counts by more than a subnet.
func (r *Rule) perCaller() bool {
	return slices.ContainsFunc(r.by, func(alternatives []field) bool { return !alternatives[0].net })
}

// CallerRules returns the rules whose keys the attributes identify. It leaves out counters
// that the caller shares with others: global and subnet rules.
func (p *Policy) CallerRules(attrs []Attr) (rules []*Rule, err error) {
	var pl Plan
	pl.normalise(p, attrs, true)
	if err := pl.invalidAmong(pl.invalid); err != nil {
		return nil, err
	}
	for _, r := range p.Rules {
		if _, err := p.KeyOf(r, attrs); r.perCaller() && err == nil {
			rules = append(rules, r)
		}
	}
	if rules == nil {
		return nil, fmt.Errorf("no rule of policy %s counts one caller by these attributes; give those of a rule's by, and name the rule if it is global or counts by subnet", p.Name)
	}
	return rules, nil
}
