package client

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Request is a call to decide. Set either Key and Limit, or Limits, or Policy and Attrs.
type Request struct {
	Key, Limit string  // such as "user:42" and "100/1m"
	Limits     []Limit // all are charged, or none
	Policy     string
	Attrs      Attrs

	Cost  int64 // 0 means 1
	Force bool  // record a cost that was already spent, past the limit if need be; not for policies or holds

	// ID is the idempotency key, or the name of a hold. The default is random. Never let an end
	// user choose it: a call that repeats an ID is free.
	ID string
	// IDTTL is how long the idempotency key is remembered. The default is limits.id_ttl. While the
	// user has half of limits.max_ids, a random ID lasts only for the client's retries: 7 s by default.
	// A hold takes it only under a policy. Repeating a committed hold within that time reserves
	// nothing, and its commit counts as lost.
	IDTTL time.Duration

	// Lease lets the client pay for a hot key in batches and decide from memory; see docs/leases.md.
	// Such a decision has no ID, and its numbers are estimates. Lease has no effect with Limits,
	// Policy, ID, IDTTL or Force, or on peeks and holds.
	Lease bool

	// MaxWait is how long to wait for admission.
	MaxWait time.Duration

	// Fallback decides when the cluster cannot, or not within Options.FallbackTimeout. If it is nil,
	// such calls return ErrUnavailable, or an *Error with the code OOM.
	Fallback *LocalLimit
	// FallbackKey is what Fallback counts by, and under a policy what a Transport pauses.
	// The default is all keys and attributes together.
	FallbackKey string
}

// Attrs are the attributes of a call under a policy.
type Attrs map[string]string

// Limit is one of several limits of a [Request].
type Limit struct {
	Key, Limit string
	Cost       int64 // 0: that of the request
}

// Never is the RetryAfter of a call that no wait will admit, and the expiry of what lasts forever.
const Never time.Duration = -1

// Decision is the answer to a [Request]. Of several limits, it describes the denying one with the
// longest wait, or else the one with the least remaining.
type Decision struct {
	Allowed          bool
	Limit, Remaining int64         // -1 if no limit applies
	RetryAfter       time.Duration // of a denial; may be Never
	ResetAfter       time.Duration // until the whole limit is available
	Delay            time.Duration // under a leaky limit: how long to wait before acting
	Reason           Reason
	Rule             string   // of the policy
	Flags            []string // the flag rules that would have denied
	Index            int      // into Request.Limits
	ID               string   // the idempotency key or hold name that was sent

	at      int64  // cluster time of a policy's denial, in ms
	cause   error  // of a fallback
	headers string // the policy's key, if the node was asked for it
}

// Reason says why a call was allowed or denied.
type Reason string

// The reasons of a [Decision].
const (
	ReasonOK       Reason = "ok"
	ReasonExempt   Reason = "exempt"
	ReasonDegraded Reason = "degraded" // decided by one node, under the policy's on_error
	ReasonFallback Reason = "fallback" // decided in this process, by Request.Fallback
	ReasonRate     Reason = "rate"
	ReasonBlocked  Reason = "blocked"
	ReasonBanned   Reason = "banned"
	ReasonQuota    Reason = "quota"
	ReasonBudget   Reason = "budget"
	ReasonOverload Reason = "overload"
)

// DeniedError is how Wait, Reserve, Acquire and Transport report a denial.
type DeniedError struct{ Decision }

func (e *DeniedError) Error() string {
	if e.RetryAfter == Never {
		return fmt.Sprintf("limitd: denied (%s): the call can never pass", e.Reason)
	}
	return fmt.Sprintf("limitd: denied (%s): retry in %v", e.Reason, e.RetryAfter)
}

// mode is what to do with a request. The zero value charges it.
type mode struct {
	peek    bool
	hold    time.Duration
	autoID  bool  // the client chose the request's ID, and sends it as the idempotency key
	newID   bool  // that ID has never been sent, so any node may deny the call
	headers bool  // ask a policy which headers it allows
	scoped  bool  // the client will settle the hold, so Close waits for it
	open    bool  // the caller admits what the cluster does not decide
	doubt   *bool // set once a try may have run without an answer
}

func (m mode) repeated() mode {
	m.newID = false
	return m
}

func (m mode) failsOpen(ctx context.Context, err error) bool {
	return m.open && undecided(err) && !outOfTime(ctx)
}

func (r *Request) cost() int64 { return cmp.Or(r.Cost, 1) }

// sendsID reports whether ID is sent as an idempotency key, and not only as the name of a hold.
func (r *Request) sendsID(m mode) bool {
	return r.ID != "" && !m.peek && (m.hold == 0 || m.autoID || r.Policy != "" && r.IDTTL != 0)
}

func (r *Request) limits() []Limit {
	if r.Limit != "" {
		return []Limit{{Key: r.Key, Limit: r.Limit}}
	}
	return r.Limits
}

// These are far above a node's defaults for one key or attribute, but within its bounds for a
// request. Beyond those it closes the connection, which would look like an outage.
const (
	maxRequestBytes = 60 << 10
	maxRequestParts = 64
)

var errTooLarge = errors.New("limitd: a request has at most 64 attributes or limits, and 60 KiB")

// An empty key is usually a missing header, and would put all such callers on one counter.
var errEmptyKey = errors.New("limitd: the key is empty")

func (r *Request) validate() error {
	single, several, policy := r.Key != "" || r.Limit != "", len(r.Limits) > 0, r.Policy != "" || len(r.Attrs) > 0
	if single && several || policy == (single || several) || single && r.Limit == "" || policy && r.Policy == "" {
		return errors.New("limitd: a request needs either Key and Limit, or Limits, or Policy")
	}
	if r.Cost < 0 {
		return fmt.Errorf("limitd: the cost %d is negative", r.Cost)
	}
	size := len(r.Policy) + len(r.ID)
	for name, value := range r.Attrs {
		if size += len(name) + len(value); strings.Contains(name, "=") {
			return fmt.Errorf("limitd: the attribute name %.64q contains =", name)
		}
	}
	for _, l := range r.limits() {
		if size += len(l.Key) + len(l.Limit); l.Key == "" {
			return errEmptyKey
		}
	}
	if size > maxRequestBytes || len(r.Attrs)+len(r.Limits) > maxRequestParts {
		return errTooLarge
	}
	return nil
}

func (r *Request) command(m mode) (args []any) {
	switch {
	case r.Policy != "":
		args = append(r.Attrs.appendTo("RL.CHECK", r.Policy), "COST", r.cost())
		if m.hold > 0 {
			args = append(args, "HOLD", r.ID, millis(m.hold))
		}
	case m.hold > 0:
		args = r.appendLimits("RL.RESERVE", r.ID, millis(m.hold))
	case r.Limit != "":
		args = []any{"RL.TAKE", r.Key, r.Limit, "COST", r.cost()}
	default:
		args = r.appendLimits("RL.TAKEALL")
	}
	if m.peek {
		return append(args, "PEEK")
	}
	if m.newID {
		args = append(args, "NEWID", r.ID)
	} else if r.sendsID(m) {
		args = append(args, "ID", r.ID)
	}
	if r.IDTTL != 0 {
		args = append(args, "IDTTL", millis(r.IDTTL))
	}
	if r.Force {
		args = append(args, "FORCE")
	}
	return args
}

// subject says what a request charges, for the log. An attribute may be a secret, so it has the hash that a node shows for one.
// A small number may be the cost, and its hash would not hide it.
func (r *Request) subject() string {
	parts := []any{"cost", r.cost()}
	for _, l := range r.limits() {
		parts = append(parts, l.Key, l.Limit)
	}
	if r.Policy != "" {
		hashed := Attrs{}
		for name, value := range r.Attrs {
			if _, err := strconv.ParseUint(value, 10, 24); err != nil {
				value = fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(value)))
			}
			hashed[name] = value
		}
		parts = append(parts, hashed.appendTo("policy", r.Policy)...)
	}
	return fmt.Sprint(parts)
}

func (r *Request) appendLimits(args ...any) []any {
	args, costs := append(args, len(r.limits())), []any{"COSTS"}
	for _, l := range r.limits() {
		args, costs = append(args, l.Key, l.Limit), append(costs, cmp.Or(l.Cost, r.cost()))
	}
	return append(args, costs...)
}

func (a Attrs) appendTo(args ...any) []any {
	for _, name := range slices.Sorted(maps.Keys(a)) {
		args = append(args, name+"="+a[name])
	}
	return args
}

func millis(d time.Duration) string {
	return strconv.FormatInt((d+time.Millisecond-1).Milliseconds(), 10) + "ms"
}
