package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

const (
	longestFailover = 2500 * time.Millisecond
	quickProbe      = 500 * time.Millisecond
	outagePause     = 200 * time.Millisecond // between probes
)

var errStillDown = fmt.Errorf("%w: it is still down", ErrUnavailable)

// outage lasts from a request that got no decision until a probe is answered.
type outage struct {
	lasted atomic.Int64 // until the latest failure
}

// down reports whether the outage is too long for a request to wait for its end.
func (c *Client) down(r *Request) bool {
	o := c.outage.Load()
	switch {
	case o == nil:
		return false
	case r.Fallback != nil:
		return o.lasted.Load() >= min(c.retryFor.Load(), int64(longestFailover))
	case r.MaxWait > 0:
		return false
	}
	return o.lasted.Load() >= max(c.retryFor.Load(), int64(longestFailover))
}

// respondingNode returns a node that has replied to its last call, although with an error. Even without
// a quorum, it may decide another call: under on_error, or under a regional policy.
func (c *Client) respondingNode() (node uint32, found bool) {
	i := slices.IndexFunc(c.nodes, func(e *endpoint) bool { return e.responds.Load() })
	return uint32(i), i >= 0
}

// watch begins an outage, and repeats a peek of the request in the background until the cluster answers.
// One probe is quick to leave a silent node, and the other waits for a slow one.
func (c *Client) watch(r *Request, since time.Time) {
	o := new(outage)
	o.lasted.Store(int64(time.Since(since)))
	if !c.outage.CompareAndSwap(nil, o) {
		return
	}
	peek := r.command(mode{peek: true})
	watching, end := context.WithCancel(c.open)
	probe := func(timeout time.Duration) {
		defer end()
		defer c.outage.CompareAndSwap(o, nil)
		for {
			ctx, cancel := context.WithTimeout(watching, timeout)
			_, err := c.do(ctx, true, peek...)
			cancel()
			if !errors.Is(err, ErrUnavailable) {
				return
			}
			o.lasted.Store(int64(time.Since(since)))
			c.pause(watching, outagePause) // do notices the end
		}
	}
	go probe(quickProbe)
	go probe(c.opts.Timeout)
}
