package engine

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// MaxOverrides bounds the overrides of all policies.
const MaxOverrides = 1_000_000

// overrideSeparator separates the limits of an override. No limit contains it.
var overrideSeparator = []byte(";")

// unlimitedText in place of an override's limits lifts the rule's limits.
const unlimitedText = "unlimited"

// override sets the step's limits from its key's override, and reports whether it has one.
// An override that a later version of the rule cannot use is ignored, unless it is a ban.
func (r *Round) override(s *step) bool {
	tab, ident := r.e.f.Table(), record.OverrideSubkey(s.Rule.ScopeHash)
	if r.overrides == 0 && (tab.Len(record.OverrideSpace) == 0 || tab.Count(ident) == 0) {
		return false
	}
	o, expiry := loadSystem(r, r.system.Key(record.OverrideSpace, s.OverrideKey()), ident, record.DecodeOverride)
	if expiry == 0 {
		return false
	}
	b := o.Limits
	from, usable := len(r.overridden), true
	if s.unlimited = string(b) == unlimitedText; s.unlimited {
		s.limits, s.overrideUntil = nil, expiry
		return true
	}
	for text := range bytes.SplitSeq(b, overrideSeparator) {
		l, err := r.e.limits.Parse(text)
		r.overridden = append(r.overridden, l)
		if err == nil && l.Burst == 0 {
			s.limits, s.overrideUntil, s.banned = r.overridden[len(r.overridden)-1:], expiry, true
			return true
		}
		usable = usable && err == nil && s.Rule.Accepts(&l)
	}
	if usable {
		s.limits, s.overrideUntil = r.overridden[from:], expiry
	}
	return usable
}

// adoptPeriods gives each calendar limit of an override the period of the caller's own limit with
// that unit, so that the two share a counter and a total. It modifies limits.
func (r *Round) adoptPeriods(limits, own []algo.Limit) []algo.Limit {
	for i := range own {
		if !own[i].Dated() {
			continue
		}
		at := slices.IndexFunc(limits, func(l algo.Limit) bool { return counter.Same(l, own[i]) })
		if at < 0 {
			at = slices.IndexFunc(limits, func(l algo.Limit) bool { return sameUnit(l, own[i]) && !sharesCounter(own, l) })
		}
		if at >= 0 && !policy.SamePeriods(limits[at], own[i]) {
			limits[at] = r.resized(&own[i], limits[at].Burst)
		}
	}
	distinct := limits[:0]
	for _, l := range limits { // an anchor can give two of them one counter
		if !sharesCounter(distinct, l) {
			distinct = append(distinct, l)
		}
	}
	return distinct
}

func sameUnit(a, b algo.Limit) bool { return a.Dated() && b.Dated() && a.Period() == b.Period() }

// keepCounting returns the caller's calendar limits that the step's override has removed.
func (r *Round) keepCounting(s *step) []algo.Limit {
	from := len(r.overridden)
	for _, l := range s.own {
		if l.Dated() && !sharesCounter(s.limits, l) {
			r.overridden = append(r.overridden, l)
		}
	}
	return r.overridden[from:]
}

func sharesCounter(limits []algo.Limit, l algo.Limit) bool {
	return slices.ContainsFunc(limits, func(other algo.Limit) bool { return counter.Same(other, l) })
}

// NoEffect separates the OK of an override that limits no call from the reason.
const NoEffect = ", but it has no effect while "

// Drops separates the OK of a [CommandNotedOverride] from the limits that no longer apply.
const Drops = ", and it drops "

// Caution precedes the last part of the reply to a [CommandNotedOverride] or a ban, which says how
// a value was read if it seems to mean something else.
const Caution = "; note that "

// attrsOf reads name=value arguments.
func attrsOf(args [][]byte) ([]policy.Attr, error) {
	attrs := make([]policy.Attr, len(args))
	for i, arg := range args {
		var ok bool
		if attrs[i], ok = policy.ParseAttr(arg); !ok {
			return nil, fmt.Errorf("attribute %d is not written name=value", i+1)
		}
	}
	return attrs, policy.CheckAttrs(attrs)
}

// onPolicy makes a command whose arguments are a policy, n further ones, and attributes.
func onPolicy(n int, run func(*Round, *Call, *policy.Policy, [][]byte, []policy.Attr) (Reply, error)) func(*Round, *Call, [][]byte) Reply {
	return func(r *Round, c *Call, args [][]byte) (reply Reply) {
		p := r.policy(c, args[0])
		if p == nil {
			return reply
		}
		attrs, err := attrsOf(args[1+n:])
		if err == nil {
			reply, err = run(r, c, p, args[1:1+n], attrs)
		}
		c.failOn(err)
		return reply
	}
}

// setOverride takes the ttl, the limits joined by semicolons, and in its newer form a note. Without
// both of the first it deletes, and replies with the number deleted.
func (r *Round) setOverride(c *Call, rule *policy.Rule, name []byte, args [][]byte) (Reply, error) {
	ttl, limits, noted := args[0], args[1], len(args) > 2
	e := Event{Type: EventOverrideDelete, Policy: rule.Policy, Rule: rule.Name, Key: policy.FormatKey(name)}
	if noted {
		e.Note = string(args[2])
	}
	if err := CheckNote(e.Note); err != nil {
		return Reply{}, err
	}
	k, ident := r.tx.Key(record.OverrideSpace, name), record.OverrideSubkey(rule.ScopeHash)
	_, _, exists := r.tx.Get(k, ident)
	if len(ttl) == 0 && len(limits) == 0 {
		if r.remove(c, k, ident); exists {
			r.emit(c, e)
		}
		return Reply{Type: ReplyInt, Int: int64(oneIf(exists))}, nil
	}
	expiry, err := r.expiryOf(ttl)
	if !noted && len(ttl) == 0 {
		err = errors.New("TTL must be a number and a unit, such as 30d, up to 520 weeks")
	}
	if err == nil && (!noted || string(limits) != unlimitedText) {
		err = rule.CheckOverride(bytes.Split(limits, overrideSeparator))
	}
	if err != nil {
		return Reply{}, err
	}
	if !exists && r.tx.Table.Len(record.OverrideSpace)+r.overrides >= MaxOverrides {
		return Reply{}, fmt.Errorf("there are already %d overrides; delete some, or use tiers", MaxOverrides)
	}
	r.overrides++
	value := record.Override{Limits: limits, Noted: r.tx.Turn.Version >= fsm.VersionOperations, User: []byte(c.Body.Actor), Note: []byte(e.Note)}
	r.put(c, k, ident, value.Append(nil), expiry)
	s := step{Step: &policy.Step{Rule: rule, Key: name, Limits: rule.Limits}}
	r.override(&s)
	if (slices.ContainsFunc(s.limits, algo.Limit.Cyclic) || slices.ContainsFunc(s.limits, algo.Limit.Staged)) && r.tx.Turn.Version < fsm.VersionOperations {
		c.Status = NeedsUpgrade
	}
	e.Type, e.Detail = EventOverride, strings.ReplaceAll(string(limits), ";", " and ")+r.lasting(expiry)
	r.emit(c, e)
	text := "OK"
	if why := r.document().Ineffective(rule, name, s.banned); why != "" {
		text += NoEffect + why
	} else if dropped := r.dropped(&s); noted && dropped != "" {
		text += Drops + dropped
	}
	cautions := slices.DeleteFunc([]string{r.caution(c, rule, args), ignoredPeriod(&s)}, func(text string) bool { return text == "" })
	if noted && len(cautions) > 0 {
		text += Caution + strings.Join(cautions, "; ")
	}
	return Reply{Type: ReplyStatus, Text: text}, nil
}

// ignoredPeriod says that the step's override names a day, an hour or a zone that the rule overrules, or returns "".
func ignoredPeriod(s *step) string {
	own := slices.Concat(s.Rule.LimitSets()...)
	for _, l := range s.limits {
		sameUnit := func(other algo.Limit) bool { return sameUnit(l, other) }
		agrees := func(other algo.Limit) bool { return sameUnit(other) && policy.SamePeriods(l, other) }
		if !s.banned && strings.Contains(l.String(), ",") && slices.ContainsFunc(own, sameUnit) && !slices.ContainsFunc(own, agrees) {
			return "an override changes the capacity, not the period, so " + l.String() + " renews when the rule's own limit does"
		}
	}
	return ""
}

// dropped names the limits that cease to apply to the key of an overridden step. The caller's tier
// is known only if they have been charged lately, so otherwise it looks at all tiers.
func (r *Round) dropped(s *step) string {
	sets := s.Rule.LimitSets()
	if tier := r.profile(s.Rule, s.Key).Tier; len(tier) > 0 {
		sets = [][]algo.Limit{s.Rule.LimitsOf(tier)}
	}
	var names []string
	for _, l := range slices.Concat(sets...) {
		stays := slices.ContainsFunc(s.limits, func(other algo.Limit) bool { return counter.Same(l, other) || sameUnit(l, other) })
		if !s.banned && !stays && !slices.Contains(names, l.String()) {
			names = append(names, l.String())
		}
	}
	if len(names) > 2*policy.MaxLimits {
		names = append(names[:2*policy.MaxLimits], "others")
	}
	return strings.Join(names, " and ")
}

// resetCaller takes a rule, or "" for all that count the caller alone, and perhaps a note. It replies with the
// number of rules that had state. Live holds stay, because their work is still running.
func (r *Round) resetCaller(c *Call, p *policy.Policy, args [][]byte, attrs []policy.Attr) (Reply, error) {
	rules, err := p.CallerRules(attrs)
	if len(args[0]) > 0 {
		rules = make([]*policy.Rule, 1)
		rules[0], err = p.Rule(string(args[0]))
	}
	if err != nil {
		return Reply{}, err
	}
	reply, note := Reply{Type: ReplyInt}, string(bytes.Join(args[1:], nil))
	if err := CheckNote(note); err != nil {
		return Reply{}, err
	}
	for _, rule := range rules {
		name, err := p.KeyOf(rule, attrs)
		if err != nil {
			return Reply{}, err
		}
		cleared := r.clearCounters(c, slices.Concat(rule.OwnScope, name[len(rule.Scope):]))
		if rule.Mode == policy.Enforce {
			cleared += r.clearCounters(c, name)
		}
		if reply.Int += int64(min(1, cleared)); cleared > 0 {
			r.emit(c, Event{Type: EventReset, Policy: p.Name, Rule: rule.Name, Key: policy.FormatKey(name), Note: note})
		}
	}
	return reply, nil
}

func (r *Round) clearCounters(c *Call, name []byte) int {
	k := r.tx.Key(record.PolicySpace, name)
	var idents [][]byte
	r.tx.Range(k, func(ident []byte, _ txn.Value) {
		if ident[0] != algo.HeldKind && ident[0] != record.ProfileSubkey[0] && ident[0] != record.ExcessSubkey[0] {
			idents = append(idents, bytes.Clone(ident))
		}
	})
	for _, ident := range idents {
		r.remove(c, k, ident)
	}
	return len(idents)
}

// Override is an override as it is listed.
type Override struct {
	Rule        string   `json:"rule"`
	Key         string   `json:"key"`
	Limits      []string `json:"limits"`
	ExpiresInMS int64    `json:"expires_in_ms"` // -1: never
	Policy      string   `json:"policy"`
	User        string   `json:"user"`
	Note        string   `json:"note"`
}

// Overrides returns up to about 1,000 overrides of a policy from this node's state, and the
// next cursor, as Scan does. If p is nil, it lists those of all policies, and a budget's only once.
func (e *Engine) Overrides(p *policy.Policy, cursor uint64, now int64) ([]Override, uint64) {
	r, list := e.reader(now), []Override{}
	r.patience = UntilCompiled
	next := r.scan(record.OverrideSpace, cursor, pageKeys, func(name []byte) {
		rule := r.document().RuleOf(name)
		if p != nil {
			rule = p.RuleOf(name)
		}
		if rule != nil && rule.Fits(name) {
			list = r.appendOverride(list, rule, name)
		}
	})
	return list, next
}

// OverridesOn returns a caller's overrides under a policy, from this node's state.
func (e *Engine) OverridesOn(p *policy.Policy, attrs []policy.Attr, now int64) (list []Override) {
	r := e.reader(now)
	for _, rule := range p.Rules {
		if name, err := p.KeyOf(rule, attrs); err == nil {
			list = r.appendOverride(list, rule, name)
		}
	}
	return list
}

func (r *Round) appendOverride(list []Override, rule *policy.Rule, name []byte) []Override {
	o, expiry := state.Load(&r.tx, r.tx.Key(record.OverrideSpace, name), record.OverrideSubkey(rule.ScopeHash), record.DecodeOverride)
	if expiry == 0 {
		return list
	}
	return append(list, Override{
		Rule: rule.Name, Key: policy.FormatKey(name), Limits: strings.Split(string(o.Limits), string(overrideSeparator)),
		ExpiresInMS: r.millisUntil(expiry), Policy: rule.Policy, User: string(o.User), Note: string(o.Note),
	})
}
