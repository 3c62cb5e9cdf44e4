// Package pool lends the connections to one node.
//
// A borrower never dials. If no connection is idle, it takes the first that is returned or that the pool
// has opened meanwhile. So a borrower's deadline cancels no handshake, and a burst of borrowers does
// not become a burst of handshakes. Spare connections, for which nobody waits, are opened at random times,
// because all proxies want theirs at the same moment: when traffic begins, or a node returns.
//
// The borrower with the earliest deadline is served first. After a failover, the calls that have waited
// longest for the old leader therefore do not queue behind newer ones.
package pool

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/proxy/timers"
)

// Backoff returns the pause after so many failed dials in a row. It doubles each time, less some jitter.
func Backoff(failures int) time.Duration {
	d := min(timers.MinBackoff/2<<min(failures, 5), timers.MaxBackoff)
	return d - rand.N(d/4)
}

// Errors of [Pool.Get], besides those of Config.Dial.
var (
	ErrTimeout   = errors.New("no connection to the node became free in time")
	ErrSilent    = errors.New("the node does not answer on an idle connection")
	ErrClosed    = errors.New("the node has closed the idle connections")
	ErrSuspended = errors.New("the node has been given up")
)

// Conn is a connection. Only Ping may block.
type Conn interface {
	comparable
	Close()
	// Open reports whether an idle connection is still open, as far as this machine knows.
	Open() bool
	// Ping makes a round trip, or fails in a bounded time.
	Ping() error
}

// Config configures a pool.
type Config[C Conn] struct {
	Dial    func() (C, error)
	Dialers int        // how many dials may run at once, besides one that is stuck
	Warm    func() int // connections that are kept open; nil: none
	Max     int        // connections in all
	// LongLoans says that a borrower may keep a connection for good, so nobody can count on its return.
	LongLoans   bool
	MaxWait     time.Duration        // for a connection, however late the borrower's deadline is
	PingTimeout time.Duration        // for which a borrower waits for a ping
	PingOverdue func() time.Duration // the same in GetSoon
	Stats       *Stats
}

// Stats are sums over the pools that share them.
type Stats struct {
	Connections atomic.Int64
	Waits       atomic.Uint64 // borrowers that found no idle connection
	Waited      atomic.Int64  // by them, in ns
}

// Pool is safe for concurrent use.
type Pool[C Conn] struct {
	cfg Config[C]
	ctx context.Context

	mu       sync.Mutex
	active   bool
	idle     []idleConn[C] // the most recently used is last
	lent     map[C]bool    // false while parked
	waiters  []*waiter[C]  // by deadline
	dialers  int           // including those that pause after their dial
	dialed   time.Time     // when the last of them began
	dialErr  error         // set during the pause after a failed dial
	failures int           // of dials, in a row
	planned  bool          // a spare connection is waiting for its time

	overdue   map[C]time.Time // lent connections that have yet to answer a ping, and when that was sent
	suspended time.Time       // last; a connection that was idle then is stale
}

type idleConn[C Conn] struct {
	conn  C
	since time.Time
}

type waiter[C Conn] struct {
	deadline time.Time
	answer   chan loan[C]
}

type loan[C Conn] struct {
	conn  C
	err   error
	stale bool
}

// New returns a suspended pool. All its connections are closed when ctx ends.
func New[C Conn](ctx context.Context, cfg Config[C]) *Pool[C] {
	if cfg.Warm == nil {
		cfg.Warm = func() int { return 0 }
	}
	p := &Pool[C]{cfg: cfg, ctx: ctx, lent: map[C]bool{}, overdue: map[C]time.Time{}}
	context.AfterFunc(ctx, p.Suspend)
	return p
}

// Resume lets the pool dial and lend.
func (p *Pool[C]) Resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.active && p.ctx.Err() == nil {
		p.active = true
		p.grow()
	}
}

// Suspend closes the connections that are busy, and fails all borrowers until Resume. Idle connections
// stay, so that a node that was only slow gets no handshakes when it returns.
func (p *Pool[C]) Suspend() {
	defer p.Tidy()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.active = false
	p.suspended = time.Now()
	p.failWaiters(ErrSuspended)
	for conn, busy := range p.lent {
		if busy || p.ctx.Err() != nil {
			p.close(conn)
			delete(p.lent, conn)
		}
	}
}

// Park lets a borrower keep a connection between requests. It counts as idle until Unpark.
func (p *Pool[C]) Park(conn C) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lent[conn] {
		p.lent[conn] = false
	}
}

// Unpark reports whether the borrower may use the connection again.
func (p *Pool[C]) Unpark(conn C) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, ok := p.lent[conn]; ok && p.active {
		p.lent[conn] = true
	}
	return p.lent[conn]
}

// Get borrows a connection, which must then go to Put or Discard.
func (p *Pool[C]) Get(deadline time.Time) (C, error) { return p.get(deadline, false) }

// GetSoon is Get for a borrower that has another node to turn to, and so waits less long for a ping.
func (p *Pool[C]) GetSoon(deadline time.Time) (C, error) { return p.get(deadline, true) }

func (p *Pool[C]) get(deadline time.Time, soon bool) (C, error) {
	got, w := p.lendOrQueue(deadline)
	if got.stale {
		wait := min(time.Until(deadline), p.cfg.PingTimeout)
		if soon {
			wait = min(wait, p.cfg.PingOverdue())
		}
		return p.verify(got.conn, wait)
	}
	if w == nil {
		return got.conn, got.err
	}
	began := time.Now()
	timer := time.NewTimer(min(deadline.Sub(began), p.cfg.MaxWait))
	defer timer.Stop()
	select {
	case got = <-w.answer:
	case <-timer.C:
		p.expire(w)
		got = <-w.answer
	}
	p.cfg.Stats.Waits.Add(1)
	p.cfg.Stats.Waited.Add(int64(time.Since(began)))
	return got.conn, got.err
}

func (p *Pool[C]) lendOrQueue(deadline time.Time) (loan[C], *waiter[C]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.active {
		return loan[C]{err: ErrSuspended}, nil
	}
	for len(p.idle) > 0 {
		last := p.idle[len(p.idle)-1]
		p.idle = p.idle[:len(p.idle)-1]
		if time.Since(last.since) < timers.CheckAfter || last.conn.Open() {
			p.lent[last.conn] = true
			return loan[C]{conn: last.conn, stale: p.isStale(last)}, nil
		}
		p.close(last.conn)
		if len(p.idle) == 0 && p.isStale(last) { // the node has probably stopped, and another needs no handshake
			return loan[C]{err: ErrClosed}, nil
		}
	}
	if p.dialErr != nil && !p.expectsReturn() {
		return loan[C]{err: p.dialErr}, nil
	}
	w := &waiter[C]{deadline, make(chan loan[C], 1)}
	place := sort.Search(len(p.waiters), func(i int) bool { return p.waiters[i].deadline.After(deadline) })
	p.waiters = slices.Insert(p.waiters, place, w)
	p.grow()
	return loan[C]{}, w
}

// expire fails a waiter, unless it has just been answered.
func (p *Pool[C]) expire(w *waiter[C]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.waiters, w); i >= 0 {
		p.waiters = slices.Delete(p.waiters, i, i+1)
		w.answer <- loan[C]{err: ErrTimeout}
	}
}

// Put returns a connection on which every request has had its whole reply.
func (p *Pool[C]) Put(conn C) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.endLoan(conn) {
		p.offer(conn)
	}
}

// Discard closes a borrowed connection.
func (p *Pool[C]) Discard(conn C) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.endLoan(conn) {
		p.close(conn)
		p.grow()
	}
	if p.dialErr != nil && !p.expectsReturn() { // as when the node stops; they would wait for the next dial
		p.failWaiters(p.dialErr)
	}
}

// dial opens one connection. It then pauses for as long as that took, so that the pool grows more
// slowly when the node or this machine is busy. With long loans it does not, because each waiter needs
// a new connection.
func (p *Pool[C]) dial() {
	began := time.Now()
	conn, err := p.cfg.Dial()
	failures := p.noteDial(conn, err)
	if err != nil {
		osutil.Sleep(p.ctx, Backoff(failures))
	} else if !p.cfg.LongLoans {
		osutil.Sleep(p.ctx, time.Since(began))
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.dialers--
	p.dialErr = nil
	if err == nil || len(p.waiters) > 0 { // otherwise Tidy tries again
		p.grow()
	}
}

func (p *Pool[C]) noteDial(conn C, err error) (failures int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dialErr = err
	switch {
	case err != nil:
		p.failures++
		if !p.expectsReturn() {
			p.failWaiters(err)
		}
	case p.ctx.Err() != nil:
		conn.Close()
	default:
		p.cfg.Stats.Connections.Add(1)
		p.failures = 0
		p.offer(conn)
	}
	return p.failures
}

// Tidy closes the idle connections that are broken or no longer needed, and replaces the warm ones.
// The owner calls it after each probe.
func (p *Pool[C]) Tidy() {
	p.mu.Lock()
	defer p.mu.Unlock()
	extra := len(p.idle) + len(p.lent) - p.cfg.Warm()
	p.idle = slices.DeleteFunc(p.idle, func(c idleConn[C]) bool {
		needed := extra <= 0 || time.Since(c.since) < timers.Idle
		if needed && p.ctx.Err() == nil && c.conn.Open() {
			return false
		}
		p.close(c.conn)
		extra--
		return true
	})
	p.grow()
}

func (p *Pool[C]) openSpare() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.planned = false
	p.growTo(min(p.size()+1, p.cfg.Warm()))
}

// The methods below need p.mu.

// grow starts the dials that are needed and allowed. The first warm connection is no spare.
func (p *Pool[C]) grow() {
	p.growTo(min(1, p.cfg.Warm()))
	if p.active && !p.planned && p.size() < p.cfg.Warm() && p.dialers == 0 {
		p.planned = true
		time.AfterFunc(rand.N(timers.Spare), p.openSpare)
	}
}

func (p *Pool[C]) size() int { return len(p.idle) + len(p.lent) + p.dialers }

// growTo dials for the waiters, and while the pool has fewer connections than least.
func (p *Pool[C]) growTo(least int) {
	for p.active && p.ctx.Err() == nil && len(p.overdue) == 0 {
		dialers, starved := p.dialers, len(p.waiters) > 0 && len(p.lent) == 0
		if stuck := dialers == 1 && p.dialErr == nil && time.Since(p.dialed) >= timers.Dropped; stuck && starved {
			dialers = 0 // its packets may be lost, or a load balancer has led it to a node that hangs
		}
		needed := p.size() < least || len(p.waiters) > dialers
		if !needed || p.size() >= p.cfg.Max || dialers >= p.cfg.Dialers {
			return
		}
		p.dialed = time.Now()
		p.dialers++
		go p.dial()
	}
}

// offer gives a free connection to the first waiter, or keeps it.
func (p *Pool[C]) offer(conn C) {
	if len(p.waiters) == 0 {
		p.idle = append(p.idle, idleConn[C]{conn, time.Now()})
		return
	}
	p.lent[conn] = true
	p.waiters[0].answer <- loan[C]{conn: conn}
	p.waiters = p.waiters[1:]
}

// endLoan returns false if Suspend has already closed the connection.
func (p *Pool[C]) endLoan(conn C) bool {
	_, ok := p.lent[conn]
	delete(p.overdue, conn)
	delete(p.lent, conn)
	return ok
}

func (p *Pool[C]) expectsReturn() bool { return len(p.lent) > 0 && !p.cfg.LongLoans }

func (p *Pool[C]) failWaiters(err error) {
	for _, w := range p.waiters {
		w.answer <- loan[C]{err: err}
	}
	p.waiters = nil
}

func (p *Pool[C]) close(conn C) {
	conn.Close()
	p.cfg.Stats.Connections.Add(-1)
}
