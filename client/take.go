package client

import (
	"cmp"
	"context"
	crand "crypto/rand"
	"errors"
	"math/rand/v2"
	"strconv"
	"time"
)

// Take charges the request if it is within its limits. A denial is not an error. With ErrInDoubt,
// the decision's ID is set, so that the call can be repeated later.
func (c *Client) Take(ctx context.Context, r Request) (Decision, error) {
	d, _, err := c.admit(ctx, r, mode{})
	return d, err
}

// Peek reports whether the request would be admitted, and charges nothing.
func (c *Client) Peek(ctx context.Context, r Request) (Decision, error) {
	d, _, err := c.admit(ctx, r, mode{peek: true})
	return d, err
}

// Wait blocks until the request is admitted and its Delay has passed. It returns a *DeniedError as
// soon as admission would come after the context's deadline, or after MaxWait if that is set.
// It also returns a denial whose cost a policy has recorded, because a new try would record it again.
func (c *Client) Wait(ctx context.Context, r Request) error {
	r.MaxWait = cmp.Or(r.MaxWait, forever)
	d, err := c.Take(ctx, r)
	if err != nil {
		return err
	}
	if !d.Allowed {
		return &DeniedError{d}
	}
	return c.sleep(ctx, d.Delay)
}

// admit asks until the request is admitted or MaxWait is used up. sent is when the last question began.
func (c *Client) admit(ctx context.Context, r Request, m mode) (d Decision, sent time.Time, err error) {
	if err := r.validate(); err != nil {
		return d, sent, err
	}
	lease := r.leasable(m)
	if r.ID == "" && !lease && !m.peek && (m.hold > 0 || !c.opts.DisableAutoID) {
		r.ID = crand.Text()
		// A hold's name makes it safe to repeat, but a policy stores a denial only under an ID.
		m.autoID = m.hold == 0 || r.Policy != "" && r.MaxWait > 0 && !c.opts.DisableAutoID
	}
	if deadline, ok := ctx.Deadline(); ok {
		r.MaxWait = min(r.MaxWait, time.Until(deadline))
	}
	for try, began := 0, c.now(); ; try++ {
		deniedAt := d.at
		if lease {
			d, err = c.leases.decide(ctx, &r)
		} else {
			sent = c.now()
			d, err = c.decide(ctx, &r, m)
		}
		if d.ID = r.ID; err != nil || d.Allowed {
			return d, sent, err
		}
		// A rule with charge = "always" stores its denial under the ID. A repeat then has the same time.
		mayBeStored := d.at != 0 && r.sendsID(m)
		if mayBeStored && d.at == deniedAt {
			return d, sent, err
		}
		left, wait := r.MaxWait-c.now().Sub(began), d.RetryAfter
		if m.hold > 0 { // RetryAfter is only a hint: a holder may finish at any time
			wait = min(wait, left, 5*time.Millisecond<<min(try, 5))
		}
		if d.RetryAfter == Never || left <= 0 || wait > left {
			return d, sent, err
		}
		if mayBeStored && try == 0 { // find out before the long wait
			wait = min(wait, 5*time.Millisecond)
		}
		// Waiters that keep colliding spread out further.
		jitter := rand.N(min(5*time.Millisecond<<min(try, 8), (left-wait)/2) + 1)
		if err := c.sleep(ctx, wait+jitter); err != nil {
			return d, sent, err
		}
	}
}

func (c *Client) decide(ctx context.Context, r *Request, m mode) (Decision, error) {
	if r.Fallback != nil && c.down.Load() && c.pause(ctx, 0) == nil {
		return c.fallBack(r, m.peek, ErrUnavailable), nil
	}
	ctx, cancel := c.patience(ctx, r)
	defer cancel()
	args := r.command(m)
	// A repeat asks for the full lifetime, because the first copy may be waiting in a paused node.
	first := args
	if ttl := c.autoIDTTL(); ttl > 0 && m.autoID && r.IDTTL == 0 {
		first = append(args, "IDTTL", millis(ttl))
	}
	reply, err := c.send(ctx, m.peek || r.ID != "", first, args)
	switch {
	case err == nil:
		return parseDecision(args[0], reply)
	case r.Fallback == nil || !undecided(err):
		return Decision{}, err
	}
	return c.fallBack(r, m.peek, err), nil
}

// Refund returns Cost units of a request with Key and Limit. With the ID of the [Decision] it
// returns only what that call was charged, and is retried safely. The ID must not have expired;
// see Request.IDTTL.
func (c *Client) Refund(ctx context.Context, r Request) error {
	if r.Limit == "" {
		return errors.New("limitd: a refund needs Key and Limit")
	}
	args := []any{"RL.REFUND", r.Key, r.Limit, r.cost()}
	if r.ID != "" {
		args = append(args, "ID", r.ID)
	}
	_, err := c.do(ctx, r.ID != "", args...)
	return err
}

// Reset clears all usage of the request's keys, or the caller's own counters under its policy.
func (c *Client) Reset(ctx context.Context, r Request) error {
	if r.Key != "" {
		r.Limit = "any"
	}
	if err := r.validate(); err != nil {
		return err
	}
	args := []any{"RL.RESET"}
	for _, l := range r.limits() {
		args = append(args, l.Key)
	}
	if r.Policy != "" {
		args = r.Attrs.appendTo("RL.POLICY", "RESET", r.Policy)
	}
	_, err := c.do(ctx, false, args...) // a repeat would also clear what was charged in between
	return err
}

// Signal reports "p99_ms", "errors" or "load" to adaptive and shedding rules.
func (c *Client) Signal(ctx context.Context, name string, values map[string]float64) error {
	args := []any{"RL.SIGNAL", name}
	for key, v := range values {
		args = append(args, key+"="+strconv.FormatFloat(v, 'f', 6, 64))
	}
	_, err := c.do(ctx, true, args...)
	return err
}
