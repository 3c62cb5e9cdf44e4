package client

import (
	"cmp"
	"context"
	crand "crypto/rand"
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
)

// Take charges the request if it is within its limits. A denial is not an error. With ErrInDoubt,
// the decision's ID is set, so that the call can be repeated later.
func (c *Client) Take(ctx context.Context, r Request) (Decision, error) {
	d, _, err := c.admit(ctx, r, mode{})
	c.calls.add(ctx, mode{}, &d, err)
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

// admit asks until the request is admitted or MaxWait is used up. sent is about when the last question was decided.
func (c *Client) admit(ctx context.Context, r Request, m mode) (d Decision, sent time.Time, err error) {
	if err := r.validate(); err != nil {
		return d, sent, err
	}
	lease, generated := r.leasable(m), false
	if r.ID == "" && !lease && !m.peek && (m.hold > 0 || !c.opts.DisableAutoID) {
		r.ID, generated = crand.Text(), true
		// A hold's name makes it safe to repeat, but a policy stores a denial only under an ID.
		m.autoID = m.hold == 0 || r.Policy != "" && r.MaxWait > 0 && !c.opts.DisableAutoID
	}
	if deadline, ok := ctx.Deadline(); ok {
		r.MaxWait = min(r.MaxWait, time.Until(deadline)-replyMargin)
	}
	m.doubt = new(false)
	if generated && m.hold > 0 {
		defer func() {
			if held := err == nil && d.Allowed && d.stored(); !held && (*m.doubt || d.Reason == ReasonDegraded) {
				c.abandon(r.ID)
			}
		}()
	}
	for try, began, left := 0, c.now(), r.MaxWait; ; try++ {
		if c.closing.Load() {
			return Decision{}, sent, ErrClosed
		}
		deniedAt, waited := d.at, false
		sent = c.now()
		m.newID = generated && m.hold == 0 && try == 0 // only the leader decides a hold
		switch {
		case lease:
			d, err = c.leases.decide(ctx, &r)
		case left > 0 && r.ID != "" && !m.peek && (m.hold > 0 || try > 0): // a hold must not overtake the waiters
			d, waited, err = c.queue(ctx, &r, m, left)
			if age := c.now().Sub(sent); d.cause == nil && !*m.doubt && age > c.opts.AttemptTimeout {
				sent = sent.Add(age - c.opts.AttemptTimeout)
			}
		default:
			d, err = c.decide(ctx, &r, m)
		}
		d.ID = r.ID
		// A rule with charge = "always" stores its denial under the ID. A repeat then has the same time.
		mayBeStored := d.at != 0 && r.sendsID(m)
		if err != nil || d.Allowed || waited || mayBeStored && d.at == deniedAt {
			return d, sent, err
		}
		left = r.MaxWait - c.now().Sub(began)
		wait := d.RetryAfter
		if m.hold > 0 { // RetryAfter is only a hint: a holder may finish at any time
			wait = min(wait, left, 5*time.Millisecond<<min(try, 5))
		}
		if d.RetryAfter == Never || left <= 0 || wait > left {
			return d, sent, err
		}
		if mayBeStored && try == 0 { // find out before the long wait
			left, wait = 0, min(wait, 5*time.Millisecond)
		}
		// Waiters that keep colliding spread out further.
		wait += rand.N(min(5*time.Millisecond<<min(try, 8), max(0, left-wait)/2) + 1)
		if err := c.sleep(ctx, wait); err != nil {
			return d, sent, err
		}
		left -= wait
	}
}

// queue waits at a node for up to left, and reports whether it has used all of that. If the node
// fails or has no room for a waiter, it asks once without waiting.
func (c *Client) queue(ctx context.Context, r *Request, m mode, left time.Duration) (d Decision, waited bool, err error) {
	defer c.waiters.Add(-1)
	if c.waiters.Add(1) <= maxWaiters && !c.down(r) && c.pause(ctx, 0) == nil {
		began := time.Now()
		d, final, err := c.waitAtNode(ctx, r, m, min(left, longestWait))
		if final {
			return d, time.Since(began) >= left, err
		}
		if c.closing.Load() {
			return d, false, ErrClosed
		}
	}
	d, err = c.decide(ctx, r, m)
	return d, false, err
}

func (c *Client) decide(ctx context.Context, r *Request, m mode) (Decision, error) {
	mayDegrade := r.Policy != "" // so send asks a responding node, which knows the bans and on_error
	if r.Fallback != nil && c.down(r) && !mayDegrade && c.pause(ctx, 0) == nil {
		return c.fallBack(ctx, r, m.peek, ErrUnavailable)
	}
	limited, cancel := c.patience(ctx, r)
	defer cancel()
	args := c.command(r, m)
	// A repeat asks for the full lifetime, because the first copy may be waiting in a paused node.
	repeat := func() []any { return c.command(r, m.repeated()) }
	if ttl := c.autoIDTTL(); ttl > 0 && m.autoID && r.IDTTL == 0 {
		args = append(args, "IDTTL", millis(ttl))
	}
	with := sharing{allowed: m.hold == 0 && r.sendsID(m), policy: r.Policy}
	began := time.Now()
	reply, err := c.send(limited, r, m.peek || r.ID != "", args, repeat, cmp.Or(m.doubt, new(false)), with)
	switch {
	case err == nil:
		return parseDecision(args[0], reply)
	case c.refusesOptions(m, err):
		m.headers, m.newID = false, false
		return c.decide(ctx, r, m)
	case r.Fallback == nil && errors.Is(err, ErrUnavailable) && errors.Is(err, context.DeadlineExceeded):
		c.watch(r, began)
		return Decision{}, err
	case r.Fallback == nil || !undecided(err):
		return Decision{}, err
	}
	return c.fallBack(ctx, r, m.peek, err)
}

func (c *Client) command(r *Request, m mode) []any {
	if until := c.plainUntil.Load(); until != nil && !c.now().After(*until) {
		m.headers, m.newID = false, false
	}
	args := r.command(m)
	if m.headers && r.Policy != "" {
		return append(args, "WITHHEADERS")
	}
	return args
}

// refusesOptions reports whether a node of 0.3.0 has refused WITHHEADERS or NEWID. The client then leaves both out for a minute.
func (c *Client) refusesOptions(m mode, err error) bool {
	e, ok := errors.AsType[*Error](err)
	if !ok || !m.headers && !m.newID || !strings.HasPrefix(e.Message, "unknown option") {
		return false
	}
	c.plainUntil.Store(new(c.now().Add(time.Minute)))
	return true
}

// Refund returns Cost units of a request with Key and Limit. With the ID of the [Decision] it
// returns only what that call was charged, and is retried safely. The ID must not have expired;
// see Request.IDTTL.
//
// Leave the ID out if the units were charged through a hold.
func (c *Client) Refund(ctx context.Context, r Request) error {
	if r.Limit == "" {
		return errors.New("limitd: a refund needs Key and Limit; under a policy, use RefundCheck or RefundHold")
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
	if r.Policy != "" {
		return c.ResetCaller(ctx, Caller{Policy: r.Policy, Attrs: r.Attrs})
	}
	args := []any{"RL.RESET"}
	for _, l := range r.limits() {
		args = append(args, l.Key)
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
