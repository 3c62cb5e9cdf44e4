package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// ErrHoldLost means that a hold has expired or was settled, so others may be using its units.
var ErrHoldLost = errors.New("limitd: the hold has expired or was settled")

// Hold is a cost that is set aside. End it with Commit or Cancel. The first of them counts, so
// Cancel can be deferred. Both ignore the cancellation of their context, because work that was
// interrupted must be settled too.
type Hold struct {
	Decision
	c    *Client
	sent time.Time // no later than the start of the ttl
	end  func()

	mu         sync.Mutex
	settled    bool
	unanswered []any // the first settlement, which later ones repeat
	refused    []any // after a commit with invalid options: the commit of the estimate, which replaces Cancel
}

// Reserve holds the request's cost for ttl. A denial is a *DeniedError.
func (c *Client) Reserve(ctx context.Context, r Request, ttl time.Duration) (*Hold, error) {
	if ttl < time.Millisecond {
		return nil, fmt.Errorf("limitd: the ttl %v is less than 1ms", ttl)
	}
	d, sent, err := c.admit(ctx, r, mode{hold: ttl})
	if err != nil {
		return nil, err
	}
	if !d.Allowed {
		return nil, &DeniedError{d}
	}
	return &Hold{Decision: d, c: c, sent: sent, end: func() {}}, nil
}

// stored reports whether the cluster knows the hold.
func (h *Hold) stored() bool { return h.Reason != ReasonDegraded && h.Reason != ReasonFallback }

// CommitOption reports what the work cost or how it ended.
type CommitOption struct{ args []any }

// Cost is the actual cost, which may be 0 or more than was held.
func Cost(n int64) CommitOption { return CommitOption{[]any{"COST", n}} }

// Costs are the actual costs of each of Request.Limits.
func Costs(each ...int64) CommitOption {
	args := []any{"COSTS"}
	for _, n := range each {
		args = append(args, n)
	}
	return CommitOption{args}
}

// CostOf is the actual value of a policy's cost attribute.
func CostOf(attribute string, n int64) CommitOption {
	return CommitOption{[]any{fmt.Sprintf("%s=%d", attribute, n)}}
}

// Outcome tells a policy whether the work succeeded.
func Outcome(ok bool) CommitOption {
	if ok {
		return CommitOption{[]any{"OUTCOME", "ok"}}
	}
	return CommitOption{[]any{"OUTCOME", "fail"}}
}

// Commit ends the hold and charges its cost. After ErrUnavailable, any further Commit or Cancel
// sends the same commit again. If the cluster refuses the options, the work was still done, so a
// later Cancel commits the estimate.
func (h *Hold) Commit(ctx context.Context, options ...CommitOption) error {
	args := []any{"RL.COMMIT", h.ID}
	for _, o := range options {
		args = append(args, o.args...)
	}
	return h.settle(ctx, args...)
}

// Cancel ends the hold and charges nothing.
func (h *Hold) Cancel(ctx context.Context) error { return h.settle(ctx, "RL.CANCEL", h.ID) }

func (h *Hold) settle(ctx context.Context, args ...any) error {
	h.end()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.stored() || h.settled {
		return nil
	}
	if h.unanswered != nil {
		args, h.unanswered = h.unanswered, nil
	}
	if args[0] == "RL.CANCEL" && h.refused != nil {
		args = h.refused
	}
	_, err := h.c.do(context.WithoutCancel(ctx), true, args...)
	if e, ok := errors.AsType[*Error](err); ok && e.Code == "ERR" && args[0] == "RL.COMMIT" && h.refused == nil {
		if h.refused = []any{"RL.COMMIT", h.ID}; h.Rule != "" && slices.Contains(args, "fail") {
			h.refused = append(h.refused, "OUTCOME", "fail")
		}
	}
	if h.settled = err == nil; errors.Is(err, ErrUnavailable) {
		h.unanswered = args
	}
	return err
}

// Renew makes the hold expire ttl from now, or returns ErrHoldLost.
func (h *Hold) Renew(ctx context.Context, ttl time.Duration) error {
	if !h.stored() {
		return nil
	}
	reply, err := h.c.do(ctx, true, "RL.RENEW", h.ID, millis(ttl))
	if err == nil && reply != int64(1) {
		return ErrHoldLost
	}
	return err
}

// Permit is a [Hold] that renews itself until its Context ends.
type Permit struct {
	*Hold
	ctx context.Context
}

// Context is the context for the work. It ends with that of Acquire, when the permit is settled,
// or with the cause ErrHoldLost when the permit could not be renewed within its ttl.
func (p *Permit) Context() context.Context { return p.ctx }

// Acquire is Reserve for work of unknown length, typically under a limit such as "concurrent:10".
// The permit is renewed every third of ttl. If the process dies it is free again within ttl;
// 10 s or more also outlasts an election.
func (c *Client) Acquire(ctx context.Context, r Request, ttl time.Duration) (*Permit, error) {
	h, err := c.Reserve(ctx, r, ttl)
	if err != nil {
		return nil, err
	}
	if now := c.now(); now.Sub(h.sent) > ttl/3 { // after retries, the answer may be an old one
		if err := h.Renew(ctx, ttl); err != nil {
			return nil, err
		}
		h.sent = now
	}
	ctx, cancel := context.WithCancelCause(ctx)
	h.end = func() { cancel(nil) }
	if h.stored() {
		go func() { cancel(h.keep(ctx, ttl)) }()
	}
	return &Permit{h, ctx}, nil
}

// keep renews the hold, and returns why it stopped.
func (h *Hold) keep(ctx context.Context, ttl time.Duration) error {
	for renewed := h.sent; ; {
		if err := h.c.sleep(ctx, ttl/3-h.c.now().Sub(renewed)); err != nil {
			return err
		}
		sent := h.c.now()
		valid, cancel := context.WithTimeout(ctx, ttl-sent.Sub(renewed))
		err := h.Renew(valid, ttl)
		cancel()
		switch {
		case err == nil:
			renewed = sent
		case err == ErrHoldLost:
			return err
		case !errors.Is(err, ErrUnavailable):
			return fmt.Errorf("%w: %w", ErrHoldLost, err)
		}
	}
}
