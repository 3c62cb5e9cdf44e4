package client

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// endpoint is the client's side of one node.
type endpoint struct {
	pool atomic.Pointer[pool]
	ping *redis.Client // has its own connection, because waiting calls can fill the pool

	leads    atomic.Pointer[leadership] // nil unless the node's last report said that it leads
	checking atomic.Bool                // see watchCall

	mu     sync.Mutex // orders abandon and close
	closed bool
}

// pool holds the connections that carry calls to a node.
type pool struct {
	*redis.Client
	abandoned chan struct{}
}

func newEndpoint(o *Options, addr string) *endpoint {
	e := &endpoint{ping: connect(o, addr, 1)}
	e.pool.Store(newPool(o, addr))
	return e
}

func newPool(o *Options, addr string) *pool {
	return &pool{connect(o, addr, cmp.Or(o.PoolSize, 100)), make(chan struct{})}
}

func connect(o *Options, addr string, poolSize int) *redis.Client {
	dial := redis.NewDialer(&redis.Options{DialTimeout: o.AttemptTimeout, TLSConfig: o.TLS})
	return redis.NewClient(&redis.Options{
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			if err != nil {
				conn, _ = net.Pipe()
				conn = undialed{conn, err}
			}
			return conn, nil
		},
		Addr: addr, Username: o.Username, Password: o.Password, TLSConfig: o.TLS, DB: o.DB, PoolSize: poolSize,
		DialTimeout: o.AttemptTimeout, ReadTimeout: o.AttemptTimeout, ContextTimeoutEnabled: true,
		MaxRetries: -1, DialerRetries: 1, // only do knows what is safe to repeat
		Protocol: 2, DisableIdentity: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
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
func (e *endpoint) abandon(o *Options) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return
	}
	old := e.pool.Load()
	e.pool.Store(newPool(o, old.Options().Addr))
	close(old.abandoned)
	old.Close()
}

func (e *endpoint) close() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.closed = true
	return errors.Join(e.pool.Load().Close(), e.ping.Close())
}
