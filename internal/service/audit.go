package service

import (
	"errors"
	"fmt"
	"strings"

	"limitd/algo"
	"limitd/internal/auth"
	"limitd/internal/base/logging"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter"
)

// errUnchanged is the outcome of an action that was valid, but found nothing to do.
var errUnchanged = errors.New("nothing was changed")

// UnchangedIf returns the outcome of an action for Audit: err, or else whether it did nothing.
func UnchangedIf(nothing bool, err error) error {
	if nothing && err == nil {
		return errUnchanged
	}
	return err
}

// countsNothing reports whether a command has replied that it changed 0 things.
func countsNothing(reply limiter.Reply) bool { return reply.Type == limiter.ReplyInt && reply.Int == 0 }

// Audit logs an administrative action with its user and outcome, at every log level.
// details are slog key-value pairs; strings are cut to 256 characters.
func (s *Service) Audit(u *auth.User, action string, err error, details ...any) {
	if s.log == nil || u == nil {
		return
	}
	args := append([]any{"user", u.Name, "action", action}, details...)
	switch err {
	case nil:
		args = append(args, "result", "ok")
	case errUnchanged:
		args = append(args, "result", "unchanged")
	default:
		args = append(args, "result", "error", "error", err.Error())
	}
	for i, arg := range args {
		if text, ok := arg.(string); ok {
			args[i] = fmt.Sprintf("%.256s", text)
		}
	}
	logging.Always(s.log, "audit", args...)
}

// auditCalls logs the flushes and administrative commands among answered calls. outer is
// the status of their transaction.
func (s *Service) auditCalls(u *auth.User, calls []limiter.Call, outer limiter.Status) {
	for i := range calls {
		switch c := &calls[i]; c.Op {
		case limiter.Exec:
			s.auditCalls(u, c.Body.Calls, c.Status)
		case limiter.Flush:
			s.Audit(u, "flushdb", callError(c, outer), "db", c.NS)
		case limiter.FlushAll:
			s.Audit(u, "flushall", callError(c, outer))
		case limiter.Command:
			s.auditCommand(u, c, callError(c, outer))
		}
	}
}

// auditCommand logs the commands that a front end may send in a batch. The methods of Service log the others.
func (s *Service) auditCommand(u *auth.User, c *limiter.Call, err error) {
	args := c.Body.Args
	if len(args) > 0 && string(args[0]) == limiter.CommandScriptFlush {
		s.Audit(u, "script flush", err)
	}
	if len(args) > 0 && string(args[0]) == limiter.CommandFunctionFlush {
		s.Audit(u, "function flush", err)
	}
	if c.Needs() != 0 { // it is not administration
		return
	}
	q, malformed := request.Decode(args)
	if malformed != nil {
		return
	}
	onCaller := UnchangedIf(countsNothing(c.Body.Reply), withoutArguments(c, err))
	switch q := q.(type) {
	case *request.SetCalendar:
		if n := len(q.OffsetMS); n > 0 {
			s.Audit(u, "cluster calendar", err, "offset_ms", string(q.OffsetMS[n-1]))
		}
	case *request.ConfirmBackup:
		s.Audit(u, "snapshot confirm", err, "time_ns", q.Time)
	case *request.SetSwitch:
		s.Audit(u, "mirror switch", err, "redis", q.ID, "answering", q.Store)
	case *request.SetShard:
		s.Audit(u, "shard map", err, "map", string(q.Map))
	case *request.DisableShard:
		s.Audit(u, "shard disable", onCaller)
	case *request.Override:
		s.Audit(u, "policy override", onCaller, append(s.auditedCaller(q.Caller), auditedLimits(q.Limits, q.TTL)...)...)
	case *request.Reset:
		s.Audit(u, "policy reset", onCaller, s.auditedCaller(q.Caller)...)
	}
}

// Any argument of a malformed command may be a secret in the wrong place, so the log holds
// only the arguments that are understood, and this in place of the others.
const notUnderstood = "?"

// auditedCaller names a caller by normalised attributes, so that secrets appear as hashes.
func (s *Service) auditedCaller(who request.Caller) []any {
	doc, _ := s.Policies()
	p := doc.Policies[who.Policy]
	if p == nil {
		return []any{"policy", notUnderstood, "rule", notUnderstood}
	}
	rule := who.Rule
	if _, err := p.Rule(rule); err != nil && rule != "" {
		rule = notUnderstood
	}
	return []any{"policy", p.Name, "rule", rule, "caller", p.Describe(who.Attrs)}
}

func auditedLimits(limits, ttl string) []any {
	all := strings.Split(limits, request.LimitSeparator)
	for i, text := range all {
		if _, err := algo.Parse(text); err != nil && text != "" && text != Unlimited {
			all[i] = notUnderstood
		}
	}
	if _, err := algo.ParseDuration(ttl, policy.MaxDuration); err != nil && ttl != "" {
		ttl = notUnderstood
	}
	return []any{"limits", strings.Join(all, request.LimitSeparator), "ttl", ttl}
}

// withoutArguments replaces an error that may repeat arguments, as those of an older leader do.
func withoutArguments(c *limiter.Call, err error) error {
	if c.Status == limiter.Invalid || c.Status == limiter.NoPolicy {
		return errors.New("ERR invalid arguments")
	}
	return err
}

func callError(c *limiter.Call, outer limiter.Status) error {
	switch {
	case outer != limiter.OK:
		return outer
	case c.Status != limiter.OK:
		return &CallError{c.Status, c.ErrorText()}
	case c.Op == limiter.Command && c.Body.Reply.Type == limiter.ReplyError:
		return errors.New(c.Body.Reply.Text)
	}
	return nil
}
