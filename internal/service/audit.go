package service

import (
	"fmt"
	"limitd/internal/auth"
	"limitd/internal/logging"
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
