package service

import (
	"fmt"
	"slices"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/limiter"
)

// Policies returns the document that this node has applied, and its version. It may lag
// behind the leader's. It is for front ends and metrics, not for showing to a user.
func (s *Service) Policies() (*policy.Document, int64) {
	if s.full == nil {
		return &policy.Document{}, 0
	}
	return s.full.Policies()
}

// PolicyStats returns this node's counters by policy. Like Stats, it names no key.
func (s *Service) PolicyStats() map[string]limiter.PolicyStats {
	if s.full == nil {
		return nil
	}
	return s.full.PolicyStats()
}

// Budgets returns the shared budgets of the policies that u may read, from this node's state.
func (s *Service) Budgets(u *auth.User) []limiter.BudgetState {
	visible := []limiter.BudgetState{}
	if s.full == nil || u.Authorize(auth.MayRead) != nil {
		return visible
	}
	for _, b := range s.full.Budgets() {
		if b.Policies = slices.DeleteFunc(b.Policies, func(name string) bool { return !u.MayUsePolicy(name) }); len(b.Policies) > 0 {
			visible = append(visible, b)
		}
	}
	return visible
}

// appliedPolicy returns a policy that u may use, as this node has applied it.
func (s *Service) appliedPolicy(u *auth.User, need auth.Permission, name string) (*policy.Policy, error) {
	if err := authorizePolicies(u, need, name); err != nil {
		return nil, err
	}
	if doc, _ := s.Policies(); doc.Policies[name] != nil {
		return doc.Policies[name], nil
	}
	return nil, &CallError{limiter.NoPolicy, fmt.Sprintf("ERR unknown policy %.64q. `limitd policy get` shows the policies", name)}
}

// Overrides returns a page of a policy's overrides and the next cursor, as Scan does. With
// [policy.AllPolicies] it lists those of all policies that u may use.
func (s *Service) Overrides(u *auth.User, name string, cursor uint64) ([]limiter.Override, uint64, error) {
	if name == policy.AllPolicies {
		if err := s.mayListNow(u); err != nil {
			return nil, 0, err
		}
		list, next := s.full.Overrides(nil, cursor)
		return slices.DeleteFunc(list, func(o limiter.Override) bool { return !u.MayUsePolicy(o.Policy) }), next, nil
	}
	p, err := s.appliedPolicy(u, auth.MayRead|auth.MayPolicy, name)
	if err != nil {
		return nil, 0, err
	}
	list, next := s.full.Overrides(p, cursor)
	return list, next, nil
}

// Report returns the activity of all nodes that u may see, with the count most-denied keys.
// It covers one policy or, if name is empty, all policies and the plain keys of ns.
func (s *Service) Report(u *auth.User, name string, ns uint8, count int64, counters bool) (r limiter.Report, err error) {
	switch err = u.Authorize(auth.MayRead); {
	case err != nil:
		return r, err
	case count < 1 || count > limiter.MaxTop:
		return r, fmt.Errorf("COUNT must be 1 to %d", limiter.MaxTop)
	case s.full == nil:
		return r, errNoPolicies
	}
	q := limiter.ReportQuery{NS: ns, Keys: u.Keys, Policies: u.Policies, Counters: counters}
	if name != "" {
		if _, err := s.appliedPolicy(u, auth.MayRead, name); err != nil {
			return r, err
		}
		q.Keys, q.Policies = nil, []string{name}
	} else if !u.Scoped() {
		q.Keys, q.Policies = []string{"*"}, []string{"*"}
	}
	r = s.full.Report(q)
	r.Scripts = visibleScripts(u, r.Scripts)
	r.Top = r.Top[:min(len(r.Top), int(count))]
	return r, nil
}

// OwnTraffic returns what u may see of this node's scripts, and of its count busiest keys.
func (s *Service) OwnTraffic(u *auth.User, count int) (keys []limiter.KeyCalls, scripts []limiter.Script) {
	if s.full == nil || u.Authorize(auth.MayRead) != nil {
		return nil, nil
	}
	if count > 0 {
		keys = s.full.BusiestKeys(u.MayUse)
	}
	return keys[:min(len(keys), count)], visibleScripts(u, s.full.Scripts())
}

// visibleScripts returns what u may know about scripts. They serve all keys, and their source can hold values.
func visibleScripts(u *auth.User, scripts []limiter.Script) []limiter.Script {
	if u.Scoped() {
		return nil
	}
	if u.Authorize(auth.MayData) != nil {
		for i := range scripts {
			scripts[i].Excerpt = ""
		}
	}
	return scripts
}
