package service

import (
	"slices"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/request"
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
	doc, _ := s.Policies()
	actOn := func(who request.Caller) error {
		return authorizePolicies(u, auth.MayAct, doc.Sharing(who.Policy, who.Rule)...)
	}
	q, _ := request.Decode(args) // the leader refuses a malformed one
	switch q := q.(type) {
	case *request.SetPolicies, *request.RollBack:
		return authorizeDocument(u, auth.MayPolicy)
	case *request.GetPolicies, *request.PolicyHistory:
		return authorizeDocument(u, auth.MayRead|auth.MayPolicy)
	case *request.ListPolicies:
		return u.Authorize(anyUse)
	case *request.Explain:
		return authorizePolicies(u, anyUse, q.Policy)
	case *request.Override:
		return actOn(q.Caller)
	case *request.Reset:
		return actOn(q.Caller)
	case *request.AddCredit:
		return actOn(q.Caller)
	case *request.RevokeCredit:
		return actOn(q.Caller)
	case *request.CancelOfRule:
		return actOn(q.Caller)
	case *request.Adjust:
		return actOn(q.Caller)
	case *request.Refund:
		return authorizePolicies(u, auth.MayLimit, q.Policy)
	case *request.Purge:
		return authorizePurge(u, doc, q.Policy, q.Rule)
	case *request.Ban:
		return authorizeBan(u, q.Policy)
	case *request.Unban:
		return authorizeBan(u, q.Policy)
	case *request.CancelOfKey:
		return u.Authorize(auth.MayLimit|auth.MaySupport, q.Key)
	case *request.ListCredits:
		return authorizePolicies(u, mayList, q.Policy)
	case *request.Events: // Events drops what u may not see
		return u.Authorize(mayList)
	case *request.Signal:
		if users := doc.Signals[q.Name]; users != nil {
			return authorizePolicies(u, auth.MayPolicy, users...)
		}
		return authorizeDocument(u, auth.MayPolicy)
	case *request.GetShard:
		return u.Authorize(auth.MayRead | auth.MayAdmin)
	case *request.GetCalendar:
		return u.Authorize(auth.MayAdmin)
	}
	return u.AuthorizeAll(auth.MayAdmin)
}

func authorizeBan(u *auth.User, scope string) error {
	if scope == policy.AllPolicies {
		return authorizeDocument(u, auth.MayAct)
	}
	return authorizePolicies(u, auth.MayAct, scope)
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
