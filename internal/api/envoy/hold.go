package envoy

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"limitd/internal/api/envoyconf"
	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/limiter"
)

// Envoy calls twice for a hold. The first call reserves, and returns the hold's name as dynamic
// metadata. The second comes when the stream is done, and settles. These entries tell the calls apart.
const (
	entryPrefix = "limitd."
	holdEntry   = "limitd.hold"   // a ttl
	settleEntry = "limitd.settle" // a hold's name; hits_addend is the response's status
	okEntry     = "limitd.ok"     // statuses that commit with the outcome ok
	freeEntry   = "limitd.free"   // statuses that cancel
	costEntry   = "limitd.cost"   // an attribute; hits_addend is its actual value
)

// holdError is a fault that has its own code in limitd_errors_total.
//
//   - HOLDENTRY: A limitd.* entry is malformed, misspelt or in the wrong descriptor.
//   - HOLDCOST: No rule has the cost that limitd.cost names, with charge = "commit".
//   - HOLDLOST: A settlement was dropped, because 10,000 were waiting for a leader, or the node
//     stopped.
type holdError struct {
	code string
	error
}

func (e holdError) Unwrap() error { return e.error }

func badEntry(format string, args ...any) error {
	return holdError{"HOLDENTRY", fmt.Errorf(format, args...)}
}

// hasEntry reports whether any descriptor has one of the keys.
func hasEntry(q *rls.RateLimitRequest, keys ...string) bool {
	for _, d := range q.Descriptors {
		for _, e := range d.Entries {
			if slices.Contains(keys, e.Key) {
				return true
			}
		}
	}
	return false
}

// strayEntry refuses a misspelt or misplaced entry, which would turn a hold into a plain check.
// A policy may use other names with the prefix as attributes. p may be nil.
func strayEntry(q *rls.RateLimitRequest, p *policy.Policy) error {
	for _, d := range q.Descriptors {
		for _, e := range d.Entries {
			switch {
			case !strings.HasPrefix(e.Key, entryPrefix) || e.Key == holdEntry:
			case e.Key == okEntry || e.Key == freeEntry:
				return badEntry("%s belongs in the descriptor that has %s", e.Key, settleEntry)
			case p == nil || p.TypeOf(e.Key) == "":
				return badEntry("unknown entry %.64q; use %s, %s, %s, %s or %s", e.Key, holdEntry, settleEntry, okEntry, freeEntry, costEntry)
			}
		}
	}
	return nil
}

// takeHold removes limitd.hold from a request, and returns the hold that it asks for. Its name is
// random, so that a caller can neither forge nor share one.
func (s *Server) takeHold(q *rls.RateLimitRequest) (limiter.Hold, error) {
	if len(q.Descriptors) != 1 {
		return limiter.Hold{}, badEntry("a request with %s must have one descriptor with all attributes, not %d", holdEntry, len(q.Descriptors))
	}
	d := q.Descriptors[0]
	isHold := func(e *common.RateLimitDescriptor_Entry) bool { return e.Key == holdEntry }
	i := slices.IndexFunc(d.Entries, isHold)
	text := d.Entries[i].Value
	d.Entries = slices.Delete(d.Entries, i, i+1)
	ttl, err := time.ParseDuration(text)
	switch longest := s.cfg.Service.MaxHold(); {
	case slices.ContainsFunc(d.Entries, isHold):
		return limiter.Hold{}, badEntry("%s is given twice", holdEntry)
	case err != nil || ttl < time.Millisecond || ttl > longest:
		return limiter.Hold{}, badEntry("%s is %.64q; write a ttl such as 10m, from 1ms to limits.max_hold (%v)", holdEntry, text, longest)
	case d.IsNegativeHits || d.HitsAddend != nil && d.HitsAddend.Value == 0:
		return limiter.Hold{}, badEntry("a descriptor with %s needs a positive hits_addend, or none", holdEntry)
	}
	return limiter.Hold{Name: []byte(namePrefix(q) + rand.Text()), TTL: int64(ttl)}, nil
}

// namePrefix begins the names of a domain's holds. Rate limit filters share their metadata by default,
// so a second one would replace the first one's name.
func namePrefix(q *rls.RateLimitRequest) string { return "envoy/" + envoyconf.Name(q.Domain) + "/" }

// abandonIfUnheard gives up a hold whose name Envoy will not learn, and so cannot settle.
// err is the result of its check.
//
// If a client hangs up during its check, limitd abandons the hold. But if limitd has answered
// before it learns of that, Envoy never reads the hold's name, and the hold is never settled.
func (s *Server) abandonIfUnheard(ctx context.Context, u *auth.User, name []byte, k *limiter.PolicyCheck, err error) {
	failed, isCallError := errors.AsType[*service.CallError](err)
	inDoubt := isCallError && failed.Status == limiter.InDoubt
	cancelled := err == nil && granted(k) && ctx.Err() != nil
	if inDoubt || cancelled {
		s.settleLater(u, limiter.Hold{Name: name, Action: limiter.Abandon})
	}
}

// granted reports whether a check that asked for a hold has got it.
func granted(k *limiter.PolicyCheck) bool { return k.Allowed && k.Reason != policy.Degraded }
