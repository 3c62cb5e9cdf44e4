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
)

// MaxOverrides bounds the overrides of all policies.
const MaxOverrides = 1_000_000

// overrideSeparator separates the limits of an override. No limit contains it.
var overrideSeparator = []byte(";")

// noteSeparator precedes the user and the note of an override, from fsm.VersionOperations on.
var noteSeparator = []byte{0}

// An override with unlimitedText in place of its limits lifts them. Calendar limits stay, with a
// size of countOnly, so that usage is still counted. So do those that another override leaves out,
// if the rule records totals.
const (
	unlimitedText = "unlimited"
	countOnly     = 10_000_000_000_000
)

// override sets the step's limits from its key's override, and reports whether it has one.
// An override that a later version of the rule cannot use is ignored, unless it is a ban.
func (r *Round) override(s *step) bool {
	tab, ident := r.e.f.Table(), overrideIdent(s.Rule.ScopeHash)
	if r.overrides == 0 && (tab.Len(overrideSpace) == 0 || tab.Count(ident) == 0) {
		return false
	}
	b, expiry, ok := r.system.Get(r.system.Key(overrideSpace, s.OverrideKey()), ident)
	if !ok {
		return false
	}
	b, _, _ = bytes.Cut(b, noteSeparator)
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

// keepCounting appends the calendar limits that the step's override has removed, as counters that deny nothing.
func (r *Round) keepCounting(s *step) {
	own, from := s.limits, len(r.overridden)
	for i := range s.Limits {
		if s.Limits[i].Dated() {
			r.overridden = append(r.overridden, r.resized(&s.Limits[i], countOnly))
		}
	}
	if s.limits = r.overridden[from:]; s.Rule.Anchor != "" {
		r.anchor(s)
	}
	counters, from := s.limits, len(r.overridden)
	r.overridden = append(r.overridden, own...)
	for _, l := range counters {
		if !sharesCounter(own, l) {
			r.overridden = append(r.overridden, l)
		}
	}
	s.limits = r.overridden[from:]
	s.counting = len(s.limits) - len(own)
}

func sharesCounter(limits []algo.Limit, l algo.Limit) bool {
	return slices.ContainsFunc(limits, func(other algo.Limit) bool { return bytes.Equal(other.Ident(), l.Ident()) })
}

// onlyCounts reports whether a limit, such as one of a stored hold, is from keepCounting.
func onlyCounts(l *algo.Limit) bool { return l.Dated() && l.Burst == countOnly }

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
		if err != nil {
			c.fail(Invalid, "ERR "+err.Error())
		}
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
	k, ident := r.tx.Key(overrideSpace, name), overrideIdent(rule.ScopeHash)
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
	if !exists && r.tab.Len(overrideSpace)+r.overrides >= MaxOverrides {
		return Reply{}, fmt.Errorf("there are already %d overrides; delete some, or use tiers", MaxOverrides)
	}
	r.overrides++
	value := limits
	if r.turn.Version >= fsm.VersionOperations {
		value = slices.Concat(limits, noteSeparator, []byte(c.Body.Actor), noteSeparator, []byte(e.Note))
	}
	r.put(c, k, ident, value, expiry)
	s := step{Step: &policy.Step{Rule: rule, Key: name, Limits: rule.Limits}}
	r.override(&s)
	if (slices.ContainsFunc(s.limits, algo.Limit.Cyclic) || slices.ContainsFunc(s.limits, algo.Limit.Staged)) && r.turn.Version < fsm.VersionOperations {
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
	if caution := r.caution(c, rule, args); noted && caution != "" {
		text += Caution + caution
	}
	return Reply{Type: ReplyStatus, Text: text}, nil
}

// dropped names the limits that cease to apply to the key of an overridden step. The caller's tier
// is known only if they have been charged lately, so otherwise it looks at all tiers.
func (r *Round) dropped(s *step) string {
	sets := s.Rule.LimitSets()
	if tier := r.profile(r.tx.Key(policySpace, s.Key)).Tier; len(tier) > 0 {
		sets = [][]algo.Limit{s.Rule.LimitsOf(tier)}
	}
	var names []string
	for _, l := range slices.Concat(sets...) {
		if !s.banned && !sharesCounter(s.limits, l) && !slices.Contains(names, l.String()) {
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
	k := r.tx.Key(policySpace, name)
	var idents [][]byte
	r.tx.Range(k, func(ident []byte, _ txn.Value) {
		if ident[0] != algo.HeldKind && ident[0] != profileIdent[0] {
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
	next := r.scan(overrideSpace, cursor, pageKeys, func(name []byte) {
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
	b, expiry, ok := r.tx.Get(r.tx.Key(overrideSpace, name), overrideIdent(rule.ScopeHash))
	if !ok {
		return list
	}
	fields := append(strings.SplitN(string(b), string(noteSeparator), 3), "", "")
	limits := strings.Split(fields[0], string(overrideSeparator))
	return append(list, Override{rule.Name, policy.FormatKey(name), limits, r.millisUntil(expiry), rule.Policy, fields[1], fields[2]})
}
