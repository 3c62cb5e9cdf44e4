package envoy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"limitd/internal/api/envoyconf"
	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/limiter"
)

// Envoy ignores the answer to its second call, and never repeats it. So this node repeats a
// settlement until the cluster has decided it.
const (
	maxRetrying = 10_000
	retryPause  = 250 * time.Millisecond
)

// settle answers Envoy's second call.
func (s *Server) settle(u *auth.User, q *rls.RateLimitRequest) error {
	h, fault := readSettlement(q)
	if h.Name == nil {
		return fault
	}
	if !strings.HasPrefix(string(h.Name), namePrefix(q)) {
		return badEntry("%s names no hold of the domain %.64q; give each rate limit filter its own metadata_namespace", settleEntry, q.Domain)
	}
	err := s.trySettle(u, &h)
	if undecided(err) {
		s.settleLater(u, h)
		return fault
	}
	return cmp.Or(fault, err, s.ignoredCost(u, q.Domain, h.Costs))
}

// trySettle commits the estimate if the costs are refused, and then removes them from h.
func (s *Server) trySettle(u *auth.User, h *limiter.Hold) error {
	err := s.send(u, *h)
	if h.Costs == nil || !invalid(err) {
		return err
	}
	h.Costs = nil
	s.report(holdError{"HOLDCOST", fmt.Errorf("charging the estimate, because %s was refused: %w", costEntry, err)})
	return s.send(u, *h)
}

func (s *Server) send(u *auth.User, h limiter.Hold) error {
	chunk, call := service.NewCall(limiter.Settle)
	defer service.Recycle(chunk)
	call.Body = &limiter.Body{Hold: h}
	return s.cfg.Service.Decide(u, chunk, 0, nil)
}

// ignoredCost names a cost that a commit accepts although no rule waits for it.
func (s *Server) ignoredCost(u *auth.User, domain string, costs []limiter.ActualCost) error {
	if costs == nil {
		return nil
	}
	p, err := s.cfg.Service.GatewayPolicy(u, envoyconf.Name(domain))
	if err != nil {
		return err
	}
	for _, cost := range costs {
		awaits := func(r *policy.Rule) bool { return r.Charge == policy.ChargeCommit && r.CostAttribute == cost.For }
		if !slices.ContainsFunc(p.Rules, awaits) {
			return holdError{"HOLDCOST", fmt.Errorf(`%s has no effect: no rule of policy %s has cost = %q and charge = "commit"`, costEntry, p.Name, cost.For)}
		}
	}
	return nil
}

// settleLater settles a hold in the background.
func (s *Server) settleLater(u *auth.User, h limiter.Hold) {
	select {
	case s.retrySlots <- struct{}{}:
	default:
		s.report(holdError{"HOLDLOST", fmt.Errorf("a settlement is lost, because %d are already waiting for the cluster", maxRetrying)})
		return
	}
	s.retrying.Go(func() {
		defer func() { <-s.retrySlots }()
		err := s.trySettle(u, &h)
		for undecided(err) {
			select {
			case <-time.After(retryPause):
				err = s.trySettle(u, &h)
			case <-s.stopped.Done():
				err = holdError{"HOLDLOST", errors.New("a settlement is lost, because this node has stopped before the cluster could decide it")}
			}
		}
		if err != nil {
			s.report(err)
		}
	})
}

// undecided reports whether a repeat may succeed.
func undecided(err error) bool {
	failed, ok := errors.AsType[*service.CallError](err)
	return ok && slices.Contains([]limiter.Status{limiter.TryAgain, limiter.InDoubt, limiter.ClusterDown, limiter.Busy, limiter.Loading}, failed.Status)
}

// invalid reports whether the arguments of a call were refused, by this node or by the leader.
func invalid(err error) bool {
	if failed, ok := errors.AsType[*service.CallError](err); ok {
		return failed.Status == limiter.Invalid
	}
	return err != nil && err != auth.ErrCommand
}
