package service

import (
	"slices"

	"limitd/internal/auth"
	"limitd/limiter"
)

// authorize derives what a call needs from the operation table. A call that names no key,
// hold or policy affects all keys, so it needs the admin permission.
func (s *Service) authorize(u *auth.User, c *limiter.Call) error {
	need := auth.MayLimit
	if c.ReadOnly() {
		need |= auth.MayRead
	}
	switch _, keyed := c.KeyAt(0); {
	case c.Op == limiter.Settle: // the limiter finds only the user's own holds
		return u.Authorize(need)
	case c.Op == limiter.Check:
		return authorizePolicies(u, need, string(c.Body.Check.Policy))
	case !keyed && c.Op == limiter.Command:
		return s.authorizeCommand(u, c.Body.Args)
	case !keyed:
		return u.Authorize(auth.MayAdmin)
	}
	for i := 0; ; i++ {
		key, ok := c.KeyAt(i)
		if !ok {
			return nil
		}
		if err := u.Authorize(need, key); err != nil {
			return err
		}
	}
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
	case limiter.CommandOverride, limiter.CommandPolicyReset:
		return authorizePolicies(u, auth.MayPolicy, doc.Sharing(string(args[1]), string(args[2]))...)
	case limiter.CommandSignal:
		if users := doc.Signals[string(args[1])]; users != nil {
			return authorizePolicies(u, auth.MayPolicy, users...)
		}
		return authorizeDocument(u, auth.MayPolicy)
	}
	return u.Authorize(auth.MayAdmin)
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
