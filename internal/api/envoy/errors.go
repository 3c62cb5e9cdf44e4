package envoy

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/limiter"
)

// logLimits returns the codes that are logged, each at most once in 10 s. They are faults of a
// configuration or of a request, and Envoy does not show their text.
func logLimits() map[string]*rate.Sometimes {
	limits := map[string]*rate.Sometimes{}
	for _, code := range []string{"ERR", "NOPERM", "HOLDENTRY", "HOLDCOST", "HOLDLOST"} {
		limits[code] = &rate.Sometimes{Interval: 10 * time.Second}
	}
	return limits
}

// statusOf reports an error and gives it a gRPC code. Unavailable is safe to retry.
func (s *Server) statusOf(err error) error { return s.report(err).Err() }

// report counts and logs an error.
func (s *Server) report(err error) *status.Status {
	code, prefix := codes.InvalidArgument, "ERR"
	ofHold, isOfHold := errors.AsType[holdError](err)
	switch failed, ok := errors.AsType[*service.CallError](err); {
	case isOfHold:
		prefix = ofHold.code
	case err == auth.ErrNoAuth:
		code, prefix = codes.Unauthenticated, "NOAUTH"
	case err == auth.ErrCommand || err == auth.ErrPolicy:
		code, prefix = codes.PermissionDenied, "NOPERM"
	case policy.RuleThatNeedsHold(err) != "":
		code, err = codes.FailedPrecondition, fmt.Errorf("rule %s counts failures or concurrent calls, so its descriptor needs %s", policy.RuleThatNeedsHold(err), holdEntry)
	case !ok || failed.Status == limiter.Invalid:
	case failed.Status == limiter.InDoubt:
		code, prefix = codes.DeadlineExceeded, "INDOUBT"
	case failed.Status.Code() == "err":
		code = codes.FailedPrecondition
	default:
		code, prefix = codes.Unavailable, strings.ToUpper(failed.Status.Code())
	}
	s.cfg.Service.Metrics.CountError([]byte(prefix))
	s.cfg.Service.Refusals.Note(err.Error(), "grpc")
	if due := s.logged[prefix]; due != nil && s.cfg.Log != nil {
		due.Do(func() { s.cfg.Log.Warn("a call from Envoy failed", "code", prefix, "error", err) })
	}
	return status.New(code, err.Error())
}
