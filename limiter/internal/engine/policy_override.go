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
	from, usable := len(r.overridden), true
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

// NoEffect separates the OK of an override that limits no call from the reason.
const NoEffect = ", but it has no effect while "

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

// setOverride takes the rule, the ttl, and the limits joined by semicolons. Without a ttl it
// deletes, and replies with the number deleted.
func (r *Round) setOverride(c *Call, p *policy.Policy, args [][]byte, attrs []policy.Attr) (Reply, error) {
	rule, err := p.Rule(string(args[0]))
	if err != nil {
		return Reply{}, err
	}
	name, err := p.KeyOf(rule, attrs)
	if err != nil {
		return Reply{}, err
	}
	k, ident := r.tx.Key(overrideSpace, name), overrideIdent(rule.ScopeHash)
	_, _, exists := r.tx.Get(k, ident)
	if len(args[1]) == 0 && len(args[2]) == 0 {
		r.remove(c, k, ident)
		return Reply{Type: ReplyInt, Int: int64(oneIf(exists))}, nil
	}
	ttl, err := algo.ParseDuration(string(args[1]), policy.MaxDuration)
	if err != nil {
		return Reply{}, errors.New("TTL must be a number and a unit, such as 30d, up to 520 weeks")
	}
	if err := rule.CheckOverride(bytes.Split(args[2], overrideSeparator)); err != nil {
		return Reply{}, err
	}
	if !exists && r.tab.Len(overrideSpace)+r.overrides >= MaxOverrides {
		return Reply{}, fmt.Errorf("there are already %d overrides; delete some, or use tiers", MaxOverrides)
	}
	r.overrides++
	r.put(c, k, ident, args[2], r.now+ttl)
	s := step{Step: &policy.Step{Rule: rule, Key: name}}
	r.override(&s)
	if why := r.document().Ineffective(rule, name, s.banned); why != "" {
		return Reply{Type: ReplyStatus, Text: "OK" + NoEffect + why}, nil
	}
	return Reply{Type: ReplyStatus, Text: "OK"}, nil
}

// resetCaller takes a rule, or "" for all that count the caller alone. It replies with the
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
	reply := Reply{Type: ReplyInt}
	for _, rule := range rules {
		name, err := p.KeyOf(rule, attrs)
		if err != nil {
			return Reply{}, err
		}
		cleared := r.clearCounters(c, slices.Concat(rule.OwnScope, name[len(rule.Scope):]))
		if rule.Mode == policy.Enforce {
			cleared += r.clearCounters(c, name)
		}
		reply.Int += int64(min(1, cleared))
	}
	return reply, nil
}

func (r *Round) clearCounters(c *Call, name []byte) int {
	k := r.tx.Key(policySpace, name)
	var idents [][]byte
	r.tx.Range(k, func(ident []byte, _ txn.Value) {
		if ident[0] != algo.HeldKind {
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
	ExpiresInMS int64    `json:"expires_in_ms"`
}

// Overrides returns up to about 1,000 overrides of a policy from this node's state, and the
// next cursor, as Scan does.
func (e *Engine) Overrides(p *policy.Policy, cursor uint64, now int64) ([]Override, uint64) {
	tab, list := e.f.Table(), []Override{}
	names, next := tab.Scan(overrideSpace, cursor, 1000, now)
	for _, name := range names {
		i := slices.IndexFunc(p.Rules, func(r *policy.Rule) bool { return r.Counts(name) })
		if i < 0 {
			continue
		}
		tab.Records(tab.Hash(overrideSpace, name), overrideSpace, name, func(x fsm.Record) {
			list = append(list, Override{p.Rules[i].Name, policy.FormatKey(name), strings.Split(string(x.State), string(overrideSeparator)), Millis(x.Expiry - now)})
		})
	}
	return list, next
}
