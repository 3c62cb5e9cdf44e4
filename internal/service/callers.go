package service

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter"
)

// What on-call and support staff do to one caller. Each action has a note, which may be empty,
// and writes an event and a line in the audit log. A ttl is a duration such as 30d. Without one,
// or with "forever", there is no expiry.

// Caller names one key of a rule.
type Caller struct {
	Policy, Rule string
	Attrs        []policy.Attr // those of the rule's by; they may be a printed key
}

func (who Caller) request() request.Caller {
	return request.Caller{Policy: who.Policy, Rule: who.Rule, Attrs: request.AttrsOf(who.Attrs)}
}

// IsForever reports whether a ttl is the word for no expiry.
func IsForever(ttl string) bool { return strings.EqualFold(ttl, "forever") }

// lifetime converts a ttl for the limiter, to which an empty one means no expiry.
func lifetime(ttl string) string {
	if IsForever(ttl) {
		return ""
	}
	return ttl
}

// act runs a command on a caller, and logs it.
func (s *Service) act(u *auth.User, action string, who Caller, call limiter.Call, details ...any) (limiter.Reply, error) {
	reply, err := s.Run(u, call)
	s.auditAction(u, action, who, UnchangedIf(countsNothing(reply), err), details...)
	return reply, err
}

// auditAction logs the outcome of a command on a caller.
func (s *Service) auditAction(u *auth.User, action string, who Caller, outcome error, details ...any) {
	failed, _ := errors.AsType[*CallError](outcome)
	if understood := outcome == nil || outcome == errUnchanged || failed != nil && failed.Status == limiter.IDTaken; !understood {
		details = nil // see notUnderstood
	}
	s.Audit(u, action, safeError(outcome), append(s.auditedCaller(who.request()), details...)...)
}

// safeError replaces an error that may repeat arguments.
func safeError(err error) error {
	if failed, ok := errors.AsType[*CallError](err); ok {
		return withoutArguments(&limiter.Call{Status: failed.Status}, err)
	}
	return err
}

// Ban denies every check of a policy, or of [policy.AllPolicies], that carries a value. It returns
// what it has stored: one ban for each type that the policies give the attribute.
func (s *Service) Ban(u *auth.User, name string, value policy.Attr, ttl, note string) (added limiter.Banned, err error) {
	ttl = lifetime(ttl)
	reply, err := s.Run(u, command(&request.Ban{Policy: name, TTL: ttl, Note: note, Attrs: request.AttrsOf([]policy.Attr{value})}))
	if err == nil {
		err = json.Unmarshal([]byte(reply.Text), &added)
	}
	if err != nil {
		s.Audit(u, "ban add", safeError(err))
	}
	for _, b := range added.Bans {
		s.Audit(u, "ban add", nil, "policy", b.Policy, "caller", b.Key, "ttl", ttl)
	}
	return added, err
}

// Unban removes the bans of a value, and returns their number.
func (s *Service) Unban(u *auth.User, name string, value policy.Attr, note string) (int64, error) {
	reply, err := s.Run(u, command(&request.Unban{Policy: name, Note: note, Attrs: request.AttrsOf([]policy.Attr{value})}))
	details := []any{"removed", reply.Int}
	doc, _ := s.Policies()
	if err == nil && (name == policy.AllPolicies || doc.Policies[name] != nil) {
		details = append(details, "policy", name)
		if targets, _ := doc.Targets(name, value); len(targets) > 0 {
			details = append(details, "caller", targets[0].Text)
		}
	} else if reply.Int > 0 { // a ban outlives its policy
		details = append(details, "policy", name)
	}
	s.Audit(u, "ban remove", UnchangedIf(reply.Int == 0, safeError(err)), details...)
	return reply.Int, err
}

// Unlimited in place of an override's limits lifts the rule's limits.
const Unlimited = request.Unlimited

// NotedOverrideCall is OverrideCall with a note. It also accepts [Unlimited] and limits without a
// ttl, and its reply says which limits it drops. It needs feature level 4.
func NotedOverrideCall(who Caller, limits []string, ttl, note string) limiter.Call {
	joined := strings.Join(limits, request.LimitSeparator)
	if joined != "" { // the lack of both would delete the override
		ttl = lifetime(ttl)
	}
	return command(&request.Override{Caller: who.request(), TTL: ttl, Limits: joined, Noted: true, Note: note})
}

// NotedResetCall is ResetCall with a note. With one, it needs feature level 4.
func NotedResetCall(who Caller, note string) limiter.Call {
	return command(&request.Reset{Caller: who.request(), Noted: note != "", Note: note})
}

// Override sets a caller's limits, or without limits and ttl deletes the override. Below feature
// level 4 it does what OverrideCall can.
func (s *Service) Override(u *auth.User, who Caller, limits []string, ttl, note string) (limiter.Reply, error) {
	reply, err := s.Run(u, NotedOverrideCall(who, limits, ttl, note))
	plain := note == "" && (ttl == "") == (len(limits) == 0) && !IsForever(ttl) && !slices.Contains(limits, Unlimited)
	if failed, ok := errors.AsType[*CallError](err); ok && failed.Status == limiter.NeedsUpgrade && plain {
		return s.Run(u, OverrideCall(who.Policy, who.Rule, who.Attrs, limits, ttl))
	}
	return reply, err
}

// OverrideWarning turns the reply of an override into a sentence on what it fails to do or drops, or "".
func OverrideWarning(text string) string {
	var all []string
	reply := request.ParseOverrideReply(text)
	if reply.Caution != "" {
		all = append(all, reply.Caution)
	}
	if reply.NoEffectWhile != "" {
		all = append(all, "the override has no effect while "+reply.NoEffectWhile)
	}
	if reply.Drops != "" {
		all = append(all, "the override drops "+reply.Drops)
	}
	return strings.Join(all, "; ")
}

// AddCredit grants units. The same id never grants twice; if it is empty, one is made up.
func (s *Service) AddCredit(u *auth.User, who Caller, units int64, ttl, id, note string) (g limiter.Grant, err error) {
	ttl = lifetime(ttl)
	reply, err := s.Run(u, command(&request.AddCredit{Caller: who.request(), Units: units, TTL: ttl, ID: id, Note: note}))
	if err == nil {
		err = json.Unmarshal([]byte(reply.Text), &g)
	}
	s.auditAction(u, "credit add", who, UnchangedIf(!g.Granted, err), "id", cmp.Or(g.ID, id), "units", units, "ttl", ttl)
	return g, err
}

// RevokeCredit takes back what is left of a grant, and returns those units.
func (s *Service) RevokeCredit(u *auth.User, who Caller, id, note string) (int64, error) {
	reply, err := s.Run(u, command(&request.RevokeCredit{Caller: who.request(), ID: id, Note: note}))
	s.auditAction(u, "credit revoke", who, UnchangedIf(reply.Int == 0, err), "id", id, "units", reply.Int)
	return reply.Int, err
}

// Credits lists a caller's grants in the order in which they are spent.
func (s *Service) Credits(u *auth.User, who Caller) ([]limiter.Credit, error) {
	return runJSON[limiter.Credit](s, u, command(&request.ListCredits{Caller: who.request()}))
}

// CancelHold cancels a hold that Holds has listed, whichever user made it, and reports whether it was live.
func (s *Service) CancelHold(u *auth.User, who Caller, id, note string) (bool, error) {
	reply, err := s.act(u, "hold cancel", who, command(&request.CancelOfRule{Caller: who.request(), ID: id, Note: note}), "id", id)
	return reply.Int == 1, err
}

// CancelHoldOfKey is CancelHold for a hold that HoldsOfKey has listed.
func (s *Service) CancelHoldOfKey(u *auth.User, ns uint8, key []byte, id, note string) (bool, error) {
	call := command(&request.CancelOfKey{Key: key, ID: id, Note: note})
	call.NS = ns
	reply, err := s.Run(u, call)
	details := []any{"db", ns, "key", policy.Quote(key)}
	if err == nil {
		details = append(details, "id", id)
	}
	s.Audit(u, "hold cancel", UnchangedIf(reply.Int == 0, safeError(err)), details...)
	return reply.Int == 1, err
}

// Holds returns a page of the live holds on a caller's key, and the next cursor, as Scan does.
func (s *Service) Holds(u *auth.User, who Caller, cursor uint64) ([]limiter.LiveHold, uint64, error) {
	p, err := s.listedPolicy(u, who.Policy)
	if err = cmp.Or(err, policy.CheckAttrs(who.Attrs)); err != nil {
		return nil, 0, err
	}
	rule, err := p.Rule(who.Rule)
	if err != nil {
		return nil, 0, err
	}
	key, err := p.KeyOf(rule, who.Attrs)
	if err != nil {
		return nil, 0, err
	}
	return s.withUsers(s.full.HoldsOfRule(key, cursor))
}

// HoldsOfKey is Holds for a key that RL.RESERVE uses.
func (s *Service) HoldsOfKey(u *auth.User, ns uint8, key []byte, cursor uint64) ([]limiter.LiveHold, uint64, error) {
	if ns >= limiter.Namespaces {
		return nil, 0, errNamespace
	}
	if err := cmp.Or(u.Authorize(auth.MayLimit|auth.MayRead, key), s.CheckKeys(key), s.current()); err != nil {
		return nil, 0, err
	}
	return s.withUsers(s.full.Holds(ns, key, cursor))
}

func (s *Service) withUsers(holds []limiter.LiveHold, next uint64) ([]limiter.LiveHold, uint64, error) {
	names := map[limiter.Owner]string{limiter.OwnerOf(auth.DefaultUser): auth.DefaultUser}
	for _, name := range s.Users.Names() {
		names[limiter.OwnerOf(name)] = name
	}
	for i := range holds {
		holds[i].User = cmp.Or(names[holds[i].Owner], fmt.Sprintf("#%x", uint64(holds[i].Owner)))
	}
	return append([]limiter.LiveHold{}, holds...), next, nil
}
