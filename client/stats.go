package client

import (
	"context"
	"errors"
	"sync/atomic"
)

// Stats are the counters of a [Client]. Each call that charges or reserves counts once in one of the
// first four, however often it has asked, unless its caller has cancelled it.
type Stats struct {
	Allowed, Denied int64 // by the cluster, or from leased units
	Fallbacks       int64 // decided by Request.Fallback, or failed open
	Errors          int64

	PendingCommits int64 // have no answer yet, and are being retried
	LostCommits    int64 // will not be retried; each is logged with slog
}

// Stats returns the client's counters.
func (c *Client) Stats() Stats {
	c.settler.mu.Lock()
	defer c.settler.mu.Unlock()
	s := c.settler.stats
	s.Allowed, s.Denied = c.calls.allowed.Load(), c.calls.denied.Load()
	s.Fallbacks, s.Errors = c.calls.fallbacks.Load(), c.calls.errors.Load()
	return s
}

// callCounts are how the charging calls have ended.
type callCounts struct {
	_                                  [64]byte // every call reads the fields before these
	allowed, denied, fallbacks, errors atomic.Int64
}

func (n *callCounts) add(ctx context.Context, m mode, d *Decision, err error) {
	switch {
	case err == nil && d.Reason == ReasonFallback:
		n.fallbacks.Add(1)
	case err == nil && d.Allowed:
		n.allowed.Add(1)
	case err == nil:
		n.denied.Add(1)
	case m.failsOpen(ctx, err):
		n.fallbacks.Add(1)
	case !errors.Is(err, context.Canceled) && err != context.DeadlineExceeded:
		n.errors.Add(1)
	}
}
