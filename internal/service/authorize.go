package service

import (
	"slices"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/limiter"
)

// authorize checks a call's permission group and its keys or policy. The limiter finds only
// the user's own holds, and checks the commands of a script.
func (s *Service) authorize(u *auth.User, c *limiter.Call) error {
	need := c.Needs()
	switch {
	case c.Op == limiter.Check:
		return authorizePolicies(u, need, string(c.Body.Check.Policy))
	case need == 0:
		return s.authorizeCommand(u, c.Body.Args)
	case need == auth.MayAdmin:
		return u.AuthorizeAll(need)
	}
	err := u.Authorize(need)
	for i := 0; err == nil; i++ {
		key, ok := c.KeyAt(i)
		if !ok {
			break
		}
		err = u.Authorize(need, key)
	}
	return err
}

// authorizeCommand checks a command without keys. A change to a shared budget or a signal
// needs access to every policy that it affects.
func (s *Service) authorizeCommand(u *auth.User, args [][]byte) error {
	const anyUse = auth.MayLimit | auth.MayRead | auth.MayPolicy
	args = append(slices.Clip(args), nil, nil, nil)
	doc, _ := s.Policies()
	switch string(args[0]) {
	case limiter.CommandPolicySet, limiter.CommandPolicyRollback:
		return authorizeDocument(u, auth.MayPolicy)
	case limiter.CommandPolicyGet, limiter.CommandPolicyHistory:
		return authorizeDocument(u, auth.MayRead|auth.MayPolicy)
	case limiter.CommandPolicyList:
		return u.Authorize(anyUse)
	case limiter.CommandExplain:
		return authorizePolicies(u, anyUse, string(args[1]))
	case limiter.CommandOverride, limiter.CommandNotedOverride, limiter.CommandPolicyReset, limiter.CommandNotedReset,
		limiter.CommandCreditAdd, limiter.CommandCreditRevoke, limiter.CommandCancelOfRule, limiter.CommandAdjust:
		return authorizePolicies(u, auth.MayAct, doc.Sharing(string(args[1]), string(args[2]))...)
	case limiter.CommandRefund:
		return authorizePolicies(u, auth.MayLimit, string(args[1]))
	case limiter.CommandPurge:
		return authorizePurge(u, doc, string(args[1]), string(args[2]))
	case limiter.CommandBan, limiter.CommandUnban:
		if string(args[1]) == policy.AllPolicies {
			return authorizeDocument(u, auth.MayAct)
		}
		return authorizePolicies(u, auth.MayAct, string(args[1]))
	case limiter.CommandCancelOfKey:
		return u.Authorize(auth.MayLimit|auth.MaySupport, args[1])
	case limiter.CommandCreditList:
		return authorizePolicies(u, mayList, string(args[1]))
	case limiter.CommandEvents: // Events drops what u may not see
		return u.Authorize(mayList)
	case limiter.CommandSignal:
		if users := doc.Signals[string(args[1])]; users != nil {
			return authorizePolicies(u, auth.MayPolicy, users...)
		}
		return authorizeDocument(u, auth.MayPolicy)
	case limiter.CommandCalendarOffset:
		return u.Authorize(auth.MayAdmin)
	}
	return u.AuthorizeAll(auth.MayAdmin)
}

func authorizePolicies(u *auth.User, need auth.Permission, names ...string) error {
	err := u.Authorize(need)
	if err == nil && slices.ContainsFunc(names, func(name string) bool { return !u.MayUsePolicy(name) }) {
		return auth.ErrPolicy
	}
	return err
}

// authorizeDocument requires access to all policies, present and future.
func authorizeDocument(u *auth.User, need auth.Permission) error {
	err := u.Authorize(need)
	if err == nil && u.Scoped() && !slices.Contains(u.Policies, "*") {
		return auth.ErrPolicy
	}
	return err
}
