package envoy

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"limitd/algo"
	"limitd/internal/api/envoyconf"
	"limitd/internal/api/rateheader"
	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/limiter"
)

// ShouldRateLimit checks the descriptors under the policy that the domain names, or settles a hold.
func (s *Server) ShouldRateLimit(ctx context.Context, q *rls.RateLimitRequest) (*rls.RateLimitResponse, error) {
	u, err := s.authenticate(ctx)
	if err != nil {
		return nil, s.statusOf(err)
	}
	began := time.Now()
	reply, err := s.answer(ctx, u, q)
	s.stats.Add(1, 1, time.Since(began))
	if err != nil {
		s.stats.Errors.Add(1)
		return nil, s.statusOf(err)
	}
	return reply, nil
}

func (s *Server) answer(ctx context.Context, u *auth.User, q *rls.RateLimitRequest) (*rls.RateLimitResponse, error) {
	if q.Domain == "" || len(q.Descriptors) == 0 || len(q.Descriptors) > limiter.MaxParts {
		return nil, fmt.Errorf("a request needs a domain and 1 to %d descriptors", limiter.MaxParts)
	}
	if hasEntry(q, settleEntry, costEntry) {
		return allOK(q), s.settle(u, q)
	}
	reserves := hasEntry(q, holdEntry)
	reply, err := s.check(ctx, u, q, reserves)
	failed, isCallError := errors.AsType[*service.CallError](err)
	if !isCallError || failed.Status != limiter.NoPolicy || reserves {
		return reply, err
	}
	if err := strayEntry(q, nil); err != nil {
		return nil, err
	}
	// Like envoyproxy/ratelimit, so that a gateway can be set up before its limits.
	s.cfg.Service.Metrics.CountError([]byte("NODOMAIN"))
	return allOK(q), nil
}

func allOK(q *rls.RateLimitRequest) *rls.RateLimitResponse {
	reply := &rls.RateLimitResponse{OverallCode: rls.RateLimitResponse_OK}
	for range q.Descriptors {
		reply.Statuses = append(reply.Statuses, &rls.RateLimitResponse_DescriptorStatus{Code: rls.RateLimitResponse_OK})
	}
	return reply
}

// check decides a request's descriptors.
//
// Costs under always and force are recorded even if another descriptor is denied. If Envoy sends a
// limit override in a descriptor that meets such a rule, the override is charged as always too.
func (s *Server) check(ctx context.Context, u *auth.User, q *rls.RateLimitRequest, reserves bool) (*rls.RateLimitResponse, error) {
	p, err := s.cfg.Service.GatewayPolicy(u, envoyconf.Name(q.Domain))
	if err != nil {
		return nil, err
	}
	if err := strayEntry(q, p); err != nil {
		return nil, err
	}
	var hold limiter.Hold
	if reserves {
		hold, err = s.takeHold(q)
		if err != nil {
			return nil, err
		}
	}
	chunk, call := service.NewCall(limiter.Check)
	defer service.Recycle(chunk)
	call.Body = chunk.NewCheck([]byte(p.Name))
	call.Body.Hold = hold
	k := call.Body.Check
	for i, d := range q.Descriptors {
		if err := describe(k.AddItem(int64(max(1, q.HitsAddend))), d, p); err != nil {
			return nil, fmt.Errorf("descriptor %d: %w", i, err)
		}
	}
	err = s.cfg.Service.Decide(u, chunk, 0, nil)
	if reserves {
		s.abandonIfUnheard(ctx, u, hold.Name, k, err)
	}
	if err != nil {
		return nil, err
	}
	reply := s.replyTo(k)
	switch {
	case reserves && granted(k):
		reply.DynamicMetadata = metadataOf("hold", string(hold.Name))
	case !k.Allowed:
		reply.DynamicMetadata = denialMetadata(&k.Result)
	}
	return reply, nil
}

// longestRetry is the longest wait that a client should sleep through.
const longestRetry = time.Minute

// denialMetadata has the rule for Envoy's access log, and the value for the header x-should-retry.
// Envoy could not derive that from Retry-After, which is finite for a request that can never fit.
//
// Its keys are:
//
//   - rule: The rule that denied the request.
//   - should_retry: false if the wait is over a minute, or the request can never pass. Otherwise it
//     is absent.
func denialMetadata(r *limiter.Result) *structpb.Struct {
	fields := map[string]*structpb.Value{}
	if r.Rule != "" {
		fields["rule"] = structpb.NewStringValue(r.Rule)
	}
	if r.RetryAfter == algo.Never || r.RetryAfter > int64(longestRetry) {
		fields["should_retry"] = structpb.NewStringValue("false")
	}
	return &structpb.Struct{Fields: fields}
}

func metadataOf(key, value string) *structpb.Struct {
	return &structpb.Struct{Fields: map[string]*structpb.Value{key: structpb.NewStringValue(value)}}
}

func (s *Server) replyTo(k *limiter.PolicyCheck) *rls.RateLimitResponse {
	reply := &rls.RateLimitResponse{OverallCode: codeOf(&k.Result)}
	for i := range k.Items {
		reply.Statuses = append(reply.Statuses, descriptorStatus(&k.Items[i].Result))
	}
	s.cfg.Dialects.Write(&k.Result, k.Headers, func(name, value string) {
		reply.ResponseHeadersToAdd = append(reply.ResponseHeadersToAdd, &core.HeaderValue{Key: name, Value: value})
	})
	if flags := k.Flags(); k.Allowed && flags != nil {
		reply.RequestHeadersToAdd = []*core.HeaderValue{{Key: rateheader.Flags, Value: strings.Join(flags, ",")}}
	}
	return reply
}

// describe fills an item from a descriptor.
func describe(it *limiter.Item, d *common.RateLimitDescriptor, p *policy.Policy) (err error) {
	if len(d.Entries) >= policy.MaxAttributes {
		return fmt.Errorf("it has more than %d entries", policy.MaxAttributes-1)
	}
	if d.HitsAddend != nil { // 0 asks whether anything is left
		it.Cost, it.Peek = int64(min(max(1, d.HitsAddend.Value), math.MaxInt64)), d.HitsAddend.Value == 0
	}
	if d.IsNegativeHits && !it.Peek {
		it.Cost = -it.Cost
	}
	names := make([]string, 0, 8)
	for _, e := range d.Entries {
		name := envoyconf.Attribute(e.Key, names)
		names = append(names, name)
		it.Attrs = append(it.Attrs, policy.Attr{Name: []byte(name), Value: shorten(e.Value, p.TypeOf(name))})
	}
	it.Attrs = append(it.Attrs, policy.Attr{Name: []byte(envoyconf.Shape), Value: []byte(strings.Join(names, ","))})
	if i := slices.Index(names, "remote_address"); i >= 0 { // Envoy's name for the client's ip
		if addr, err := netip.ParseAddr(d.Entries[i].Value); err == nil {
			it.Attrs = policy.AppendForBans(it.Attrs, "ip", addr.WithZone("").String())
		}
	}
	if l := d.Limit; l != nil {
		it.OwnLimit, err = envoyconf.Limit(l.RequestsPerUnit, l.Unit.String(), l.UnitMultiplier.GetValue())
	}
	return err
}

// shorten keeps an end user's long header or URL from failing the call, which Envoy would
// admit by default. Long text keeps its ends, for patterns, around a hash.
func shorten(value, kind string) []byte {
	const kept = 512
	if policy.IsPath(kind) {
		path, query, _ := strings.Cut(value, "?")
		value = path
		if strings.Contains(query, "#") { // it changes how Express reads the path, so path:lower refuses it
			value += "#"
		}
	}
	switch {
	case len(value) <= policy.MaxValue:
		return []byte(value)
	case kind == "lower" || kind == "email": // other spellings must get the same hash
		return shorten(strings.ToLower(strings.TrimSpace(value)), "text")
	case policy.IsPath(kind):
		normalise := policy.NormalPath
		if kind == "path:lower" {
			normalise = policy.NormalLowerPath
		}
		normal, err := normalise(value)
		if err == nil {
			return shorten(policy.EscapePath(string(shorten(normal, "text"))), "text")
		}
		if kind == "path:lower" { // the hash could hide the fault, so pass on a short path that is refused too
			return []byte("/..")
		}
	}
	return fmt.Appendf(nil, "%s%x%s", value[:kept], sha256.Sum256([]byte(value)), value[len(value)-kept:])
}

func codeOf(r *limiter.Result) rls.RateLimitResponse_Code {
	if r.Allowed {
		return rls.RateLimitResponse_OK
	}
	return rls.RateLimitResponse_OVER_LIMIT
}

func descriptorStatus(r *limiter.Result) *rls.RateLimitResponse_DescriptorStatus {
	st := &rls.RateLimitResponse_DescriptorStatus{Code: codeOf(r)}
	if r.Limit == limiter.Unlimited {
		return st
	}
	st.LimitRemaining, st.CurrentLimit = clamp(r.Remaining), currentLimit(r)
	st.DurationUntilReset = &durationpb.Duration{Seconds: algo.CeilSeconds(r.ResetAfter)}
	if !r.Allowed {
		st.DurationUntilReset.Seconds = rateheader.RetryAfter(r)
	}
	return st
}

var longestFirst = []string{"YEAR", "MONTH", "WEEK", "DAY", "HOUR", "MINUTE", "SECOND"}

// currentLimit states a period in the longest unit that divides it. The unit stays unknown
// for a fraction of a second.
func currentLimit(r *limiter.Result) *rls.RateLimitResponse_RateLimit {
	l := &rls.RateLimitResponse_RateLimit{Name: r.Rule, RequestsPerUnit: clamp(r.Quota)}
	for _, unit := range longestFirst {
		if length := envoyconf.UnitSeconds[unit] * 1e9; r.Window > 0 && r.Window%length == 0 {
			l.Unit = rls.RateLimitResponse_RateLimit_Unit(rls.RateLimitResponse_RateLimit_Unit_value[unit])
			if r.Window > length {
				l.UnitMultiplier = wrapperspb.UInt32(clamp(r.Window / length))
			}
			break
		}
	}
	return l
}

func clamp(n int64) uint32 { return uint32(min(n, math.MaxUint32)) }
