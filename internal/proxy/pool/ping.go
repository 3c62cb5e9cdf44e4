package pool

import (
	"cmp"
	"time"

	"limitd/internal/proxy/timers"
)

// isStale reports whether a connection must answer a ping before it is lent. It needs p.mu.
func (p *Pool[C]) isStale(c idleConn[C]) bool {
	return time.Since(c.since) >= timers.PingAfter || !c.since.After(p.suspended)
}

// verify pings a borrowed connection. If the answer is overdue, the borrower moves on. The node may be
// overloaded, which a handshake would make worse, so the pool does not dial until it knows.
func (p *Pool[C]) verify(conn C, wait time.Duration) (none C, _ error) {
	p.Park(conn)
	sent := time.Now()
	answer := make(chan error, 1)
	go func() { answer <- conn.Ping() }()
	select {
	case err := <-answer:
		if err == nil && p.Unpark(conn) {
			return conn, nil
		}
		p.takeBack(conn, err)
		return none, cmp.Or(err, ErrSuspended)
	case <-time.After(wait):
		p.mu.Lock()
		defer p.mu.Unlock()
		p.overdue[conn] = sent
		go func() { p.takeBack(conn, <-answer) }()
		return none, ErrSilent
	}
}

// takeBack ends the loan of a connection whose ping has ended with err.
func (p *Pool[C]) takeBack(conn C, err error) {
	if err != nil {
		p.Discard(conn)
		return
	}
	p.Put(conn)
	p.Tidy() // starts the dials that have waited for the answer
}

// NodeAnswered says that the node has answered, on another connection, a request that was sent at a time. A
// connection whose ping had timed out by then has been dropped, and probably all stale ones have.
func (p *Pool[C]) NodeAnswered(sent time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for conn, pinged := range p.overdue {
		if sent.Sub(pinged) < p.cfg.PingTimeout || !p.endLoan(conn) {
			continue
		}
		p.close(conn)
		for len(p.idle) > 0 && p.isStale(p.idle[0]) {
			p.close(p.idle[0].conn)
			p.idle = p.idle[1:]
		}
		p.grow()
	}
}
