package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"limitd/internal/base/redisclient"
)

const defaultPoolSize = 100

// endpoint is the client's side of one node.
type endpoint struct {
	opts   *Options
	addr   string
	logins *logins

	pool   atomic.Pointer[pool]
	cohort atomic.Pointer[cohort]
	lines  lines
	lanes  *lanes
	ping   *redisclient.Client // has its own connection, because waiting calls can fill the pool

	leads         atomic.Pointer[leadership] // nil unless the node's last report said that it leads
	nonvoter      atomic.Pointer[time.Time]  // when its last report said that it cannot lead, or nil
	batchesChecks atomic.Bool                // it has had a check that may be batched, so its role matters
	checking      atomic.Bool                // see watchCall
	responds      atomic.Bool                // its last failure was an error reply

	mu     sync.Mutex // orders abandon and close
	closed bool
}

// pool holds the connections that carry calls to a node.
type pool struct {
	*redisclient.Client
	abandoned chan struct{}
}

func newEndpoint(o *Options, addr string, l *logins) *endpoint {
	e := &endpoint{opts: o, addr: addr, logins: l, lanes: newLanes(cmp.Or(o.PoolSize, defaultPoolSize))}
	e.ping = e.connect(1, o.AttemptTimeout)
	e.pool.Store(e.newPool())
	return e
}

func (e *endpoint) newPool() *pool {
	return &pool{e.connect(cmp.Or(e.opts.PoolSize, defaultPoolSize), e.opts.AttemptTimeout), make(chan struct{})}
}

// connect returns a pool of connections. With a readTimeout of -1, only the context bounds a read.
func (e *endpoint) connect(poolSize int, readTimeout time.Duration) *redisclient.Client {
	o := e.opts
	return redisclient.New(redisclient.Options{
		Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
			conn, err := e.dial(ctx, network)
			if err != nil {
				conn, _ = net.Pipe()
				conn = undialed{conn, err}
			}
			return conn, nil
		},
		Addr: e.addr, DB: o.DB, PoolSize: poolSize,
		DialTimeout: o.AttemptTimeout, ReadTimeout: readTimeout, ContextTimeoutEnabled: true,
		MaxRetries:       -1, // only do knows what is safe to repeat
		PipelinePoolSize: -1, // batches count towards poolSize
	})
}

// dial returns a connection that has logged in.
func (e *endpoint) dial(ctx context.Context, network string) (_ net.Conn, err error) {
	if err := e.logins.recent(e.addr); err != nil {
		return nil, err
	}
	e.logins.untested()
	e.logins.dialing.Add(1)
	defer func() {
		e.logins.noteDial(e.addr, err)
		e.logins.dialing.Add(-1)
	}()
	conn, err := e.open(ctx, network)
	if err != nil {
		return nil, err
	}
	if e.opts.Password != "" {
		err = e.logins.login(conn, e.opts, e.addr)
	} else {
		err = greet(conn, e.opts)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// open connects within AttemptTimeout after the name has been resolved. A lookup takes 5 s if a name server
// is silent. No call waits for that: go-redis dials in the background, and keeps a late connection.
func (e *endpoint) open(ctx context.Context, network string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	dialer := &net.Dialer{Control: func(string, string, syscall.RawConn) error {
		time.AfterFunc(e.opts.AttemptTimeout, cancel)
		return nil
	}}
	dialer.KeepAliveConfig = net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 5 * time.Second, Count: 3}
	connect := dialer.DialContext
	if e.opts.TLS != nil {
		connect = (&tls.Dialer{NetDialer: dialer, Config: e.opts.TLS}).DialContext
	}
	conn, err := connect(ctx, network, e.addr)
	if errors.Is(err, context.Canceled) {
		return nil, os.ErrDeadlineExceeded
	}
	return conn, err
}

// undialed defers the error of a dial to the handshake, because go-redis logs every failed
// dial, and only through a logger that the whole process shares.
type undialed struct {
	net.Conn
	err error
}

func (u undialed) Read([]byte) (int, error)  { return 0, u.err }
func (u undialed) Write([]byte) (int, error) { return 0, u.err }

// abandon fails the calls that wait for the node. It replaces the pool, because go-redis
// interrupts a read only when its connection is closed.
func (e *endpoint) abandon() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return
	}
	old := e.pool.Load()
	e.pool.Store(e.newPool())
	close(old.abandoned)
	old.Close()
}

func (e *endpoint) close() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.closed = true
	e.lines.close()
	return errors.Join(e.pool.Load().Close(), e.ping.Close())
}
