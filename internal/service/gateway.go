package service

import (
	"time"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/limiter"
)

// GatewayPolicy returns a policy for a front end that needs it to build a call. If this
// node has not applied it, the leader says whether it exists.
func (s *Service) GatewayPolicy(u *auth.User, name string) (*policy.Policy, error) {
	if s.full != nil && authorizePolicies(u, auth.MayLimit, name) == nil {
		if p := s.full.RecentPolicies().Policies[name]; p != nil {
			return p, nil
		}
	}
	p, unknown := s.appliedPolicy(u, auth.MayLimit, name)
	if _, ok := unknown.(*CallError); !ok {
		return p, unknown
	}
	if !policy.ValidName(name) {
		return nil, unknown
	}
	_, err := s.Explain(u, name, nil, 0)
	if failed, ok := err.(*CallError); ok && failed.Status == limiter.NoPolicy {
		return nil, unknown // which names the policy
	}
	if err != nil {
		return nil, err
	}
	for range 100 {
		if p, _ = s.appliedPolicy(u, auth.MayLimit, name); p != nil {
			return p, nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	return nil, &CallError{limiter.TryAgain, "TRYAGAIN this node has not applied the policy yet; not charged, retry"}
}

// Decide is Wait, but it also returns the failure of the one call, as a [*CallError].
func (s *Service) Decide(u *auth.User, chunk *limiter.Chunk, wait time.Duration, cancel <-chan struct{}) error {
	if err := s.Wait(u, chunk, wait, cancel); err != nil {
		return err
	}
	return callError(&chunk.Calls[0], limiter.OK)
}
