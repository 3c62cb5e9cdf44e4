package service

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter"
)

// CallError is a call that the limiter did not carry out.
type CallError struct {
	Status limiter.Status
	Text   string // with its prefix, such as ERR or CLUSTERDOWN
}

func (e *CallError) Error() string { return e.Text }

var errNoPolicies = errors.New("this server's limiter does not support policies or WAIT")

// Wait is Do for a chunk of one decision that may wait up to d for admission. Closing cancel
// ends the wait with a denial.
func (s *Service) Wait(u *auth.User, chunk *limiter.Chunk, d time.Duration, cancel <-chan struct{}) error {
	switch {
	case d == 0:
		return s.Do(u, chunk)
	case u == nil:
		return auth.ErrNoAuth
	case s.full == nil:
		return errNoPolicies
	case len(chunk.Calls) != 1 || !chunk.Calls[0].Decides():
		return errMalformed
	case d < 0 || d > limiter.MaxWait:
		return fmt.Errorf("WAIT must be at most %v", limiter.MaxWait)
	case chunk.Calls[0].Peek || chunk.Calls[0].Force:
		return errors.New("WAIT cannot be used with PEEK or FORCE")
	}
	if err := s.admit(u, chunk.Calls, false); err != nil {
		return err
	}
	var revoked error
	loaded := s.Users.Current(u)
	s.full.WaitWhile(chunk, d, cancel, func() bool {
		if now := s.Users.Current(u); now != loaded { // the users were reloaded
			loaded, revoked = now, s.Verify(now, &chunk.Calls[0])
		}
		return revoked == nil
	})
	return revoked
}

// command returns the call of an administrative command.
func command(q request.Request) limiter.Call {
	return limiter.Call{Op: limiter.Command, Body: &limiter.Body{Args: request.Encode(q)}}
}

// OverrideCall replaces a rule's limits for one caller. Without limits and ttl it deletes
// the override.
func OverrideCall(name, rule string, attrs []policy.Attr, limits []string, ttl string) limiter.Call {
	return command(&request.Override{Caller: Caller{name, rule, attrs}.request(), TTL: ttl, Limits: strings.Join(limits, request.LimitSeparator)})
}

// ResetCall clears one caller's counters and blocks under a rule, or under all rules that
// count that caller alone if rule is empty.
func ResetCall(name, rule string, attrs []policy.Attr) limiter.Call {
	return command(&request.Reset{Caller: Caller{name, rule, attrs}.request()})
}

// SignalCall reports p99_ms, errors or load.
func SignalCall(name string, values []policy.Attr) limiter.Call {
	return command(&request.Signal{Name: name, Values: request.AttrsOf(values)})
}

// Run answers one command. If the limiter fails it, the error is a [*CallError].
func (s *Service) Run(u *auth.User, call limiter.Call) (limiter.Reply, error) {
	chunk := limiter.Chunk{Calls: []limiter.Call{call}}
	if err := s.Do(u, &chunk); err != nil {
		return limiter.Reply{}, err
	}
	switch c := &chunk.Calls[0]; {
	case c.Status != limiter.OK:
		return limiter.Reply{}, &CallError{c.Status, c.ErrorText()}
	case c.Body.Reply.Type == limiter.ReplyError:
		return limiter.Reply{}, &CallError{limiter.Invalid, c.Body.Reply.Text}
	}
	return call.Body.Reply, nil
}

func runJSON[T any](s *Service, u *auth.User, call limiter.Call) (list []T, err error) {
	reply, err := s.Run(u, call)
	if err == nil {
		err = json.Unmarshal([]byte(reply.Text), &list)
	}
	return list, err
}

// AnyVersion stands for the current version of the policy document, whichever it is.
const AnyVersion = -1

func versionArg(version int64) string {
	if version == AnyVersion {
		return ""
	}
	return strconv.FormatInt(version, 10)
}

// maxMessage bounds the message of a version, in bytes.
const maxMessage = 500

// CheckMessage validates the message of a version. It is printed on terminals, so it has no
// control characters.
func CheckMessage(message string) error {
	unprintable := func(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control) }
	if len(message) > maxMessage || !utf8.ValidString(message) || strings.ContainsFunc(message, unprintable) {
		return fmt.Errorf("the message must be one line of UTF-8 text with at most %d bytes and no control characters", maxMessage)
	}
	return nil
}

// SetPolicies replaces the document if it is at ifVersion, and returns the new version. The
// error for an invalid document is a [policy.Problems].
func (s *Service) SetPolicies(u *auth.User, text []byte, ifVersion int64, message string) (int64, error) {
	if err := cmp.Or(authorizeDocument(u, auth.MayPolicy), CheckMessage(message)); err != nil {
		return 0, err
	}
	call := command(&request.SetPolicies{Text: bytes.Clone(text), User: u.Name, IfVersion: versionArg(ifVersion), Message: message})
	if s.full != nil {
		if err := s.full.CheckProposal(&call); err != nil {
			return 0, err
		}
	}
	return s.replaceDocument(u, "policy set", call)
}

// replaceDocument runs and logs a command that replies with the version in force.
func (s *Service) replaceDocument(u *auth.User, action string, call limiter.Call, details ...any) (int64, error) {
	var before int64
	if s.full != nil {
		before = s.full.ListedVersion()
	}
	reply, err := s.Run(u, call)
	s.Audit(u, action, UnchangedIf(reply.Int <= before, err), append(details, "version", reply.Int)...)
	return reply.Int, err
}

// RollBack stores an earlier document as a new version and returns that.
func (s *Service) RollBack(u *auth.User, version int64) (int64, error) {
	if err := authorizeDocument(u, auth.MayPolicy); err != nil {
		return 0, err
	}
	call := command(&request.RollBack{Version: strconv.FormatInt(version, 10), User: u.Name})
	return s.replaceDocument(u, "policy rollback", call, "to", version)
}

// PolicyDocument returns the text and number of a version. The number is 0 if no document
// has been applied.
func (s *Service) PolicyDocument(u *auth.User, version int64) (string, int64, error) {
	reply, err := s.Run(u, command(&request.GetPolicies{Version: versionArg(version)}))
	if len(reply.Items) != 2 {
		return "", 0, err
	}
	return reply.Items[1].Text, reply.Items[0].Int, nil
}

// PolicyNames lists the policies that u may use.
func (s *Service) PolicyNames(u *auth.User) ([]string, error) {
	names, err := runJSON[string](s, u, command(&request.ListPolicies{}))
	return slices.DeleteFunc(names, func(name string) bool { return !u.MayUsePolicy(name) }), err
}

// PolicyHistory lists the stored versions, newest first.
func (s *Service) PolicyHistory(u *auth.User) ([]limiter.PolicyVersion, error) {
	return runJSON[limiter.PolicyVersion](s, u, command(&request.PolicyHistory{}))
}

// Explain says how each rule of a policy treats a call. It charges nothing.
func (s *Service) Explain(u *auth.User, name string, attrs []policy.Attr, cost int64) ([]limiter.RuleState, error) {
	if err := policy.CheckAttrs(attrs); err != nil {
		return nil, err
	}
	q := request.Explain{Policy: name, Cost: strconv.FormatInt(cost, 10), Attrs: request.AttrsOf(policy.WithBanValues(attrs))}
	return runJSON[limiter.RuleState](s, u, command(&q))
}
