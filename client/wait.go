package client

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/base/redisclient"
)

// A call waits at the leader, with WAIT, so that waiters are served in order. It has a connection to
// itself, which is closed to end the wait. Meanwhile the client keeps asking the node whether it leads.

const (
	maxWaiters   = 1000 // of a client; further calls ask at intervals
	maxIdleLines = 16   // connections for waiting that are kept, to each node
	longestWait  = 10 * time.Minute
	probeEvery   = 100 * time.Millisecond
	replyMargin  = 50 * time.Millisecond // before the context's deadline
)

var (
	errMoved  = errors.New("another node leads")
	errSilent = errors.New("the node is silent or has no leader")
)

// lines are an endpoint's connections for waiting, and what its waiters know about the node.
type lines struct {
	probing atomic.Bool
	healthy atomic.Pointer[time.Time] // when the node last knew of a leader
	moved   atomic.Pointer[time.Time] // when another node was last found to lead

	mu     sync.Mutex
	idle   []*redisclient.Client
	closed bool
}

func (l *lines) take(connect func() *redisclient.Client) *redisclient.Client {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.idle) == 0 {
		return connect()
	}
	line := l.idle[len(l.idle)-1]
	l.idle = l.idle[:len(l.idle)-1]
	return line
}

func (l *lines) put(line *redisclient.Client) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || len(l.idle) == maxIdleLines {
		line.Close()
	} else {
		l.idle = append(l.idle, line)
	}
}

func (l *lines) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.idle {
		line.Close()
	}
	l.idle, l.closed = nil, true
}

// waitAtNode makes one try with WAIT. After an error that is not final, the call has to be asked the usual way.
//
// With MaxWait, up to 1,000 calls of a client queue at the leader. Further calls poll, and so do
// leased calls. A denial that has recorded its cost, as under charge = "always", ends the wait.
// With DisableAutoID, calls without a hold always poll. The client then cannot recognise such a
// denial, so every try is charged.
func (c *Client) waitAtNode(ctx context.Context, r *Request, m mode, wait time.Duration) (d Decision, final bool, err error) {
	node := c.current.Load()
	e := c.nodes[node]
	line := e.lines.take(func() *redisclient.Client { return e.connect(1, -1) })
	call, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	patience := c.opts.AttemptTimeout
	if r.Fallback != nil {
		patience = min(patience, c.opts.FallbackTimeout)
	}
	watch := time.AfterFunc(probeEvery/10, func() { stop(c.watchWait(call, node, patience)) })
	defer watch.Stop()
	keep := context.AfterFunc(call, func() { line.Close() })
	bounded, cancel := context.WithTimeout(call, wait+c.opts.AttemptTimeout)
	defer cancel()

	args := append(c.command(r, m), "WAIT", millis(wait))
	reply, sent, err := c.exchange(bounded, line, args)
	if keep() {
		e.lines.put(line)
	}
	if err == nil {
		c.refresh(node)
		d, err = parseDecision(args[0], reply)
		return d, true, err
	}
	temporary, mayHaveRun := classify(err, sent)
	*m.doubt = *m.doubt || mayHaveRun
	if cause := context.Cause(call); temporary && cause != nil {
		err = cause
	}
	if temporary && err != errMoved && ctx.Err() == nil {
		c.current.CompareAndSwap(node, (node+1)%uint32(len(c.nodes)))
	}
	return d, !temporary && !undecided(err) && !c.refusesOptions(m, err), err
}

// watchWait returns why a wait at a node should end.
func (c *Client) watchWait(call context.Context, node uint32, patience time.Duration) error {
	e, began := c.nodes[node], time.Now()
	if l := e.leads.Load(); l != nil {
		var replaced context.CancelFunc
		call, replaced = context.WithCancel(call)
		defer replaced()
		go c.watchCall(call, replaced, node, e.pool.Load(), l)
	}
	for {
		if !e.lines.probing.Swap(true) {
			go c.probe(node)
		}
		switch err := c.pause(call, probeEvery/2); {
		case c.closing.Load():
			return ErrClosed
		case err != nil:
			return errReplaced
		}
		if moved := e.lines.moved.Load(); moved != nil && moved.After(began) {
			return errMoved
		}
		healthy := e.lines.healthy.Load()
		if time.Since(began) > patience && (healthy == nil || time.Since(*healthy) > patience+probeEvery) {
			return errSilent
		}
	}
}

func (c *Client) probe(node uint32) {
	l := &c.nodes[node].lines
	defer l.probing.Store(false)
	defer c.pause(c.open, probeEvery)
	ctx, cancel := context.WithTimeout(c.open, c.opts.AttemptTimeout)
	defer cancel()
	view := c.info(ctx, node)
	if leader, known := view["raft_leader_id"]; known && leader != "" {
		l.healthy.Store(new(time.Now()))
	}
	if !c.followsLeader() {
		return
	}
	ctx, cancel = context.WithTimeout(ctx, probeEvery) // the next probe must not be late
	defer cancel()
	if leader, found := c.findLeader(ctx, view); found {
		c.current.Store(leader)
		l.moved.Store(new(time.Now()))
	}
}
