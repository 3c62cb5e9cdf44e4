package service

import (
	"errors"
	"fmt"

	"limitd/internal/auth"
	"limitd/internal/logging"
	"limitd/limiter"
)

// Audit logs an administrative action with its user and outcome, at every log level.
// details are slog key-value pairs; strings are cut to 256 characters.
func (s *Service) Audit(u *auth.User, action string, err error, details ...any) {
	if s.log == nil || u == nil {
		return
	}
	args := append([]any{"user", u.Name, "action", action}, details...)
	if err != nil {
		args = append(args, "result", "error", "error", err.Error())
	} else {
		args = append(args, "result", "ok")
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

func (s *Service) auditCommand(u *auth.User, c *limiter.Call, err error) {
	args := c.Body.Args
	if len(args) > 0 && string(args[0]) == limiter.CommandScriptFlush {
		s.Audit(u, "script flush", err)
	}
	if len(args) < 2 {
		return
	}
	switch name := string(args[0]); {
	case name == limiter.CommandCalendar:
		s.Audit(u, "cluster calendar", err, "offset_ms", string(args[len(args)-1]))
	case name == limiter.CommandPolicySet:
		s.Audit(u, "policy set", err, "version", c.Body.Reply.Int)
	case name == limiter.CommandPolicyRollback:
		s.Audit(u, "policy rollback", err, "to", string(args[1]), "version", c.Body.Reply.Int)
	case name == limiter.CommandOverride && len(args) >= 5:
		s.Audit(u, "policy override", err, append(s.auditedCaller(args[1], args[2], args[5:]), "limits", string(args[4]), "ttl", string(args[3]))...)
	case name == limiter.CommandPolicyReset && len(args) >= 3:
		s.Audit(u, "policy reset", err, s.auditedCaller(args[1], args[2], args[3:])...)
	}
}

// auditedCaller names a caller by normalised attributes, so that secrets appear as hashes.
func (s *Service) auditedCaller(name, rule []byte, attrs [][]byte) []any {
	details := []any{"policy", string(name), "rule", string(rule)}
	if doc, _ := s.Policies(); doc.Policies[string(name)] != nil {
		details = append(details, "caller", doc.Policies[string(name)].Describe(attrs))
	}
	return details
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
