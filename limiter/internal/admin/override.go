package admin

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/rule"
	"limitd/limiter/internal/state"
)

// MaxOverrides bounds the overrides of all policies.
const MaxOverrides = 1_000_000

// Override sets or deletes a caller's override.
//
//   - 0/1d denies every call that has the key and meets the rule's conditions, whatever its cost,
//     charge, tier or rollout, and even if the rule is replaced. It spares exempt calls, and
//     retries of calls that were already admitted. To stop a range of addresses, or a caller under
//     all rules, use a ban.
//   - Overrides are not part of the document. One that omits a limit of the rule, or has no effect,
//     is stored with a warning. Over RESP, pass a NOTE to get every such warning after the OK.
func (a *Admin) Override(q *request.Override) (call.Reply, error) {
	who, err := a.findCaller(q.Caller)
	if err = cmp.Or(err, request.CheckNote(q.Note)); err != nil {
		return call.Reply{}, err
	}
	k, subkey := a.tx.Key(record.OverrideSpace, who.key), record.OverrideSubkey(who.rule.ScopeHash)
	_, _, exists := a.tx.Get(k, subkey)
	if q.TTL == "" && q.Limits == "" {
		if err := a.tx.Remove(k, subkey); err != nil || !exists {
			return data.Int(0), err
		}
		return data.Int(1), a.announce(who.event(event.OverrideDelete, q.Note))
	}

	expiry, err := a.checkOverride(q, who.rule)
	if err != nil {
		return call.Reply{}, err
	}
	if !exists && a.tx.Table.Len(record.OverrideSpace)+a.tx.Pending.Overrides >= MaxOverrides {
		return call.Reply{}, fmt.Errorf("there are already %d overrides; delete some, or use tiers", MaxOverrides)
	}
	a.tx.Pending.Overrides++
	noted := a.tx.Turn.Version >= fsm.VersionOperations
	value := record.Override{Limits: []byte(q.Limits), Noted: noted, User: []byte(a.actor), Note: []byte(q.Note)}
	if err := a.tx.Store(state.Admin, k, subkey, value.Append(nil), expiry); err != nil {
		return call.Reply{}, err
	}
	s := &rule.Step{Step: &policy.Step{Rule: who.rule, Key: who.key, Limits: who.rule.Limits}}
	a.rules.ReadOverride(s)
	if !noted && slices.ContainsFunc(s.InForce, func(l algo.Limit) bool { return l.Cyclic() || l.Staged() }) {
		return call.Reply{}, call.NeedsUpgrade
	}
	e := who.event(event.Override, q.Note)
	e.Detail = strings.ReplaceAll(q.Limits, request.LimitSeparator, " and ") + a.lasting(expiry)
	if err := a.announce(e); err != nil {
		return call.Reply{}, err
	}
	return data.Status(a.overrideReply(q, who, s).String()), nil
}

// checkOverride validates the TTL and the limits of an override, and returns its expiry.
func (a *Admin) checkOverride(q *request.Override, r *policy.Rule) (expiry int64, err error) {
	if q.TTL == "" && !q.Noted {
		return 0, state.ErrTTL
	}
	expiry, err = a.tx.ExpiryAfter(q.TTL)
	if err != nil || (q.Noted && q.Limits == request.Unlimited) {
		return expiry, err
	}
	return expiry, r.CheckOverride(bytes.Split([]byte(q.Limits), []byte(request.LimitSeparator)))
}

// overrideReply collects the warnings on an override, which s has read.
func (a *Admin) overrideReply(q *request.Override, who *caller, s *rule.Step) request.OverrideReply {
	doc := a.documents.Current()
	reply := request.OverrideReply{NoEffectWhile: doc.Ineffective(who.rule, who.key, s.ZeroOverride)}
	if !q.Noted {
		return reply
	}
	reply.Drops = a.dropped(s)
	cautions := []string{doc.Caution(who.rule, who.attrs), ignoredPeriod(s)}
	reply.Caution = strings.Join(slices.DeleteFunc(cautions, func(text string) bool { return text == "" }), "; ")
	return reply
}

// ignoredPeriod says that the step's override names a day, an hour or a zone that the rule overrules, or returns "".
func ignoredPeriod(s *rule.Step) string {
	if s.ZeroOverride {
		return ""
	}
	own := slices.Concat(s.Rule.LimitSets()...)
	for _, l := range s.InForce {
		sameUnit := func(other algo.Limit) bool { return policy.SameUnit(l, other) }
		agrees := func(other algo.Limit) bool { return sameUnit(other) && policy.SamePeriods(l, other) }
		if strings.Contains(l.String(), ",") && slices.ContainsFunc(own, sameUnit) && !slices.ContainsFunc(own, agrees) {
			return "an override changes the capacity, not the period, so " + l.String() + " renews when the rule's own limit does"
		}
	}
	return ""
}

// dropped names the limits that cease to apply to the key of an overridden step. The caller's tier
// is known only if they have been charged lately, so otherwise it looks at all tiers.
func (a *Admin) dropped(s *rule.Step) string {
	if s.ZeroOverride {
		return ""
	}
	sets := s.Rule.LimitSets()
	if tier := a.rules.Profile(s.Rule, s.Key).Tier; len(tier) > 0 {
		sets = [][]algo.Limit{s.Rule.LimitsOf(tier)}
	}
	var names []string
	for _, l := range slices.Concat(sets...) {
		stays := slices.ContainsFunc(s.InForce, func(other algo.Limit) bool { return counter.Same(l, other) || policy.SameUnit(l, other) })
		if !stays && !slices.Contains(names, l.String()) {
			names = append(names, l.String())
		}
	}
	if len(names) > 2*policy.MaxLimits {
		names = append(names[:2*policy.MaxLimits], "others")
	}
	return strings.Join(names, " and ")
}
