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

// auditCalls logs the flushes and calendar changes among answered calls. outer is the
// status of their transaction.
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
			if args := c.Body.Args; len(args) > 1 && string(args[0]) == limiter.CommandCalendar {
				s.Audit(u, "cluster calendar", callError(c, outer), "offset_ms", string(args[len(args)-1]))
			}
		}
	}
}

func callError(c *limiter.Call, outer limiter.Status) error {
	switch {
	case outer != limiter.OK:
		return outer
	case c.Status != limiter.OK:
		return c.Status
	case c.Op == limiter.Command && c.Body.Reply.Type == limiter.ReplyError:
		return errors.New(c.Body.Reply.Text)
	}
	return nil
}
