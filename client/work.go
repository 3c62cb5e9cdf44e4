package client

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// Do runs work under a hold, which it renews meanwhile and settles afterwards. A denial is a *DeniedError.
// The work's context ends with ctx, or with the cause ErrHoldLost. Either counts as a failure, unless the work
// reports an [Outcome]. A lost hold is committed after 30 s, even if its work goes on.
//
// Do commits the last [Hold.Report], or else the estimate, also if ctx has ended. It cancels the hold only if
// work fails for another reason and has reported nothing. If work calls [Hold.Stream] and returns nil, the
// stream settles the hold instead. A commit that gets no answer is retried in the background, and is no error.
func (c *Client) Do(ctx context.Context, r Request, ttl time.Duration, work func(context.Context, *Hold) error) (err error) {
	h, err := c.reserve(ctx, r, mode{hold: ttl, scoped: true}, true)
	if err != nil {
		return err
	}
	ctx = h.startRenewing(ctx, false)
	defer c.settler.trackWork(h, false)
	failure := errors.New("limitd: the work panicked")
	defer func() {
		h.catchUp()
		if s := h.streamed(); s == nil {
			err = cmp.Or(failure, h.finish(ctx, failure, false))
		} else if failure != nil {
			s.end(failure)
			err = failure
		}
	}()
	failure = work(ctx, h)
	return nil
}

// lostWorkTime is how long work may go on after its hold was lost: half of the default limits.id_ttl,
// after which the cluster refuses the commit.
const lostWorkTime = 30 * time.Second

// commitIfOverdue commits a lost hold of Do or the middleware as cancelled, unless settled ends in time.
func (h *Hold) commitIfOverdue(settled context.Context) {
	if h.currentState() != holdLost || !h.c.settler.isWorking(h) || h.c.sleep(settled, lostWorkTime) != nil {
		return
	}
	if h.timeOut() {
		h.settleQuietly(h.commitOf(nil, true)) // which logs a lost commit
	}
}

// finish settles a hold whose work has ended with failure, which may be nil. ctx is that of the work,
// and begun says that it has produced something.
func (h *Hold) finish(ctx context.Context, failure error, begun bool) error {
	cause := context.Cause(ctx)
	interrupted := cause != nil || errors.Is(failure, context.Canceled) || errors.Is(failure, context.DeadlineExceeded)
	h.mu.Lock()
	state := h.state
	reported := h.report.costs != nil || h.report.outcome != ""
	h.mu.Unlock()
	if state == holdOverdue {
		h.settleQuietly(h.commitOf(nil, true)) // in case commitIfOverdue has yet to send it
		return cause
	}
	if state.ended() { // the work has settled it; after invalid options, this commits the estimate
		return h.settleQuietly(nil)
	}
	var args []any
	if failure == nil || interrupted || begun || reported || h.served {
		args = h.commitOf(nil, interrupted)
	}
	err := h.settleQuietly(args)
	if errors.Is(cause, ErrHoldLost) {
		return cause
	}
	return err
}

// settleQuietly is settle for a caller who cannot try again.
func (h *Hold) settleQuietly(commit []any) error {
	ctx := context.Background()
	if h.impatient || h.currentState().lost() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, h.c.opts.FallbackTimeout)
		defer cancel()
	}
	h.mu.Lock()
	retrying := h.delivery == deliveryQueued
	h.mu.Unlock()
	if retrying {
		return nil
	}
	err := h.settle(ctx, commit)
	if invalid(err) {
		h.settle(ctx, nil) // commits the estimate
	}
	if unanswered(err) {
		return nil
	}
	return err
}
