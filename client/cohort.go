package client

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// cohortSpan is how far apart the tries of one cohort begin, and so how much earlier than AttemptTimeout one can end.
const cohortSpan = 5 * time.Millisecond

// cohort is the tries that begin at one node at about the same time. They share their timers, because starting
// one wakes a thread, which costs more than the rest of a call.
type cohort struct {
	ctx     context.Context // ends with AttemptTimeout, or when the pool is abandoned
	pool    *pool
	closes  time.Time // to new tries
	running atomic.Int32

	mu        sync.Mutex
	gathering map[batchKey]*batch // those that still take calls
}

// join returns the cohort of a try that begins now. The caller decrements running when the try has ended.
func (c *Client) join(node uint32, now time.Time) *cohort {
	e := c.nodes[node]
	p := e.pool.Load()
	if g := e.cohort.Load(); g != nil && g.pool == p && now.Before(g.closes) && g.running.Add(1) > 0 {
		return g
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.opts.AttemptTimeout)
	g := &cohort{ctx: ctx, pool: p, closes: now.Add(min(cohortSpan, c.opts.AttemptTimeout/100)), gathering: map[batchKey]*batch{}}
	g.running.Store(1)
	l, patience := e.leads.Load(), minPatience
	if l != nil {
		patience = l.patience
	}
	time.AfterFunc(patience, func() {
		defer cancel()
		for !g.running.CompareAndSwap(0, -1<<30) && ctx.Err() == nil { // a negative count keeps latecomers out
			late, stop := context.WithTimeout(ctx, patience)
			if l != nil {
				c.watchCall(late, cancel, node, p, l)
			}
			<-late.Done()
			stop()
		}
	})
	e.cohort.Store(g)
	return g
}
