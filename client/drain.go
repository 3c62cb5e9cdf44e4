package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	maxSharedPause = time.Hour
	maxPausedKeys  = 10_000 // of further keys, only the cluster knows the pause
)

var errNotShared = errors.New("only a gcra or token limit can be paused")

// Drain lowers what is left of a limit to at most to, and never raises it. If pause is not 0, a gcra or token
// limit also admits nothing for that long. The latest end wins, so all workers can report the same pause.
func (c *Client) Drain(ctx context.Context, key, limit string, to int64, pause time.Duration) (Decision, error) {
	if err := (&Request{Key: key, Limit: limit}).validate(); err != nil {
		return Decision{}, err
	}
	if pause < 0 {
		return Decision{}, fmt.Errorf("limitd: the pause %v is negative", pause)
	}
	args := []any{"RL.DRAIN", key, limit, "TO", to}
	if pause > 0 {
		args = append(args, "FOR", millis(min(pause, forever)))
	}
	reply, err := c.do(ctx, true, args...)
	if err != nil {
		return Decision{}, err
	}
	return parseDecision(args[0], reply)
}

// algorithmOf does not validate the limit.
func algorithmOf(limit string) string {
	rate, _, _ := strings.Cut(limit, ",")
	if name, _, named := strings.Cut(rate, ":"); named {
		return strings.ToLower(strings.TrimSpace(name))
	}
	return "gcra"
}

// pausable returns the limits of a request that can share a pause.
func (r *Request) pausable() []Limit {
	return slices.DeleteFunc(slices.Clone(r.limits()), func(l Limit) bool {
		algorithm := algorithmOf(l.Limit)
		return algorithm != "gcra" && algorithm != "token"
	})
}

// pauseNames returns the request's limits, or for a policy, a name for its caller that no limit has.
func (r *Request) pauseNames() []Limit {
	if r.Policy == "" {
		return r.limits()
	}
	if r.FallbackKey != "" {
		return []Limit{{Key: r.FallbackKey}}
	}
	return []Limit{{Key: fmt.Sprintf("%q %#v", r.Policy, r.Attrs)}}
}

// sharePause tells this process and the cluster that a provider has refused r, even if ctx has ended.
func (c *Client) sharePause(ctx context.Context, r *Request, pause time.Duration) (err error) {
	limits, pause := r.pausable(), min(pause, maxSharedPause)
	if len(limits) == 0 {
		c.pauses.add(r.pauseNames(), c.now(), pause)
		return errNotShared
	}
	c.pauses.add(limits, c.now(), pause)
	for _, l := range limits {
		ctx, cancel := c.patience(context.WithoutCancel(ctx), r)
		_, failure := c.Drain(ctx, l.Key, l.Limit, 0, pause)
		cancel()
		err = cmp.Or(err, failure)
		if errors.Is(failure, ErrUnavailable) {
			break
		}
	}
	return err
}

// pauses are those that this client has reported. They also stop calls that a fallback or leased units would admit.
type pauses struct {
	mu    sync.Mutex
	until map[leaseKey]time.Time
}

func (p *pauses) add(limits []Limit, now time.Time, pause time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.until, func(_ leaseKey, end time.Time) bool { return !end.After(now) })
	for _, l := range limits {
		key := leaseKey{l.Key, l.Limit}
		end, known := p.until[key]
		if now.Add(pause).After(end) && (known || len(p.until) < maxPausedKeys) {
			p.until[key] = now.Add(pause)
		}
	}
}

func (p *pauses) left(limits []Limit, now time.Time) (longest time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range limits {
		longest = max(longest, p.until[leaseKey{l.Key, l.Limit}].Sub(now))
	}
	return longest
}

// awaitTurn is Wait, but does not end during a known pause.
func (c *Client) awaitTurn(ctx context.Context, r Request) error {
	began, patience := c.now(), cmp.Or(r.MaxWait, forever)
	for admitted := false; ; {
		pause, left := c.pauses.left(r.pauseNames(), c.now()), patience-c.now().Sub(began)
		if deadline, ok := ctx.Deadline(); ok {
			left = min(left, time.Until(deadline))
		}
		var err error
		switch {
		case pause == 0 && admitted:
			return nil
		case pause == 0:
			r.MaxWait = max(1, left)
			admitted, err = true, c.Wait(ctx, r)
		case pause > left:
			err = cmp.Or[error](ctx.Err(), &DeniedError{Decision{Limit: -1, RetryAfter: pause, ResetAfter: pause, Reason: ReasonRate}})
		default: // turns from before the pause would all be used at its end
			admitted, err = false, c.sleep(ctx, pause)
		}
		if err != nil {
			return err
		}
	}
}
