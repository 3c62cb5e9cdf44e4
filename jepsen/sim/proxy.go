package sim

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"limitd/internal/client"
	"limitd/internal/proxy"
	protocol "limitd/internal/proxy/link"
	"limitd/internal/proxy/watch"
)

// The machines of the proxies.
const (
	busyHost   = "10.0.2.1:1"
	asyncHost  = "10.0.2.2:1"
	sparseHost = "10.0.2.3:1"
	frozenHost = "10.0.2.4:1"
	newHost    = "10.0.2.5:1"
)

var proxyHosts = [...]string{busyHost, asyncHost, sparseHost, frozenHost, newHost}

const (
	countProxyLost = "batches of proxies whose reply was lost"
	countProxyLate = "batches of proxies that arrived after their connection broke"
)

// sidecar is a running limitd proxy.
type sidecar struct {
	w        *world
	nic      *nic
	listener *proxy.Inner
	stop     func()
	ready    func() bool
	answered atomic.Int64 // when the last call was sent that it has answered, in Unix ns
	thawAt   atomic.Int64 // Unix ns
	leavers  leavers

	// A proxy that knows of an outage fails a call sooner than it can find its links dropped.
	excuses atomic.Int32 // how many more calls may fail for that reason
}

// startProxy starts a proxy whose network breaks some batches.
func (w *world) startProxy(host string, async bool) *sidecar {
	return w.startProxyWith(host, async, slog.NewTextHandler(&w.diary, nil), func(s *sidecar, c *conn) watch.Socket { return faultyConn{c, s} })
}

// startProxyWith starts a proxy with the default settings, which finds the nodes by a name.
func (w *world) startProxyWith(host string, async bool, log slog.Handler, wrap func(*sidecar, *conn) watch.Socket) *sidecar {
	s := &sidecar{w: w, nic: w.net.attach(host)}
	cfg := proxy.DefaultConfig()
	cfg.Log = slog.New(log).With("proxy", host)
	cfg.AwaitThaw = s.awaitThaw
	cfg.Targets = func() ([]client.Target, error) { return []client.Target{{Host: frontAddr("limitd.test", async)}}, nil }
	cfg.Lookup = func(context.Context, string) (ips []string, _ error) {
		for _, m := range w.inUse() {
			ips = append(ips, m.ip())
		}
		return ips, nil
	}
	cfg.Dial = func(ctx context.Context, addr string) (watch.Socket, error) {
		s.awaitThaw()
		defer s.awaitThaw()
		deadline, _ := ctx.Deadline()
		c, err := s.nic.Dial(ctx, addr, deadline)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Err: errors.Unwrap(err)}
		}
		return wrap(s, c.(*conn)), nil
	}
	p, _ := proxy.New(cfg) // only Targets could fail
	s.listener, s.ready = p.Inner(), p.Ready
	w.proxies.Store(host, s)
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	w.running.Go(func() { p.Serve(ctx, s.listener) })
	return s
}

// connect opens a client's connection. The proxy must not have been stopped.
func (s *sidecar) connect() net.Conn {
	c, _ := s.listener.Dial(context.Background())
	return c
}

// freeze stops the proxy for d. Each of its goroutines runs until it next uses the network or the watcher.
func (s *sidecar) freeze(d time.Duration) { s.thawAt.Store(time.Now().Add(d).UnixNano()) }

func (s *sidecar) awaitThaw() { time.Sleep(time.Until(time.Unix(0, s.thawAt.Load()))) }

// faultyConn is a proxy's connection to a node. It breaks after one batch in ten. The node still gets that
// batch, half of the time so late that the resend overtakes it.
type faultyConn struct {
	*conn
	of *sidecar
}

func (c faultyConn) Read(b []byte) (int, error) {
	defer c.of.awaitThaw()
	return c.conn.Read(b)
}

func (c faultyConn) Write(b []byte) (int, error) {
	defer c.of.awaitThaw()
	c.of.leavers.check(c.of.w, b)
	n, err := c.conn.Write(b)
	if w := c.of.w; err == nil && protocol.BeginsBatch(b) {
		switch w.chance(20) {
		case 0:
			w.count(countProxyLost, 1)
			c.Close()
		case 1:
			w.count(countProxyLate, 1)
			c.delay(time.Duration(w.chance(int(lateMost))))
			c.Close()
		}
	}
	return n, err
}
