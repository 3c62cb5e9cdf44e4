package sim

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"limitd/internal/service"
	"limitd/internal/service/admin"
	"limitd/jepsen/invariant"
	"limitd/resp"
)

// startInvariants runs the workloads of package invariant. finish stops and judges them.
func (w *world) startInvariants() (finish func()) {
	begun := time.Now()
	clients := &invariant.Clients{Seed: w.seed, Pause: 8 * time.Second, Now: func() int64 { return int64(time.Since(begun)) }}
	clients.Dial = func(rng *rand.Rand) (net.Conn, error) { return w.dial(rng, false) }
	clients.Async = func(rng *rand.Rand) (net.Conn, error) { return w.dial(rng, true) }
	clients.Proxy = func(rng *rand.Rand) (net.Conn, error) { return w.dialProxy(rng, false) }
	clients.AsyncProxy = func(rng *rand.Rand) (net.Conn, error) { return w.dialProxy(rng, true) }
	clients.Sessions, clients.Spread = 3, 800*time.Millisecond
	w.faults = slices.Concat(w.faults, w.momentFaults())
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { clients.Run(ctx) })
	return func() {
		stop()
		running.Wait()
		ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
		defer cancel()
		if err := clients.Finish(ctx); err != nil {
			w.fail("%v", err)
		}
		for _, c := range invariant.Checkers {
			r := c.Check(clients.Ops)
			if w.count("checked by "+c.Name, int(r.Checked)); len(r.Violations) > 0 {
				w.fail("%s: %s", c.Name, r.Violations[0])
			}
		}
	}
}

var errGone = errors.New("the process is not running")

// dial connects to the RESP front end of a random machine.
func (w *world) dial(rng *rand.Rand, async bool) (net.Conn, error) {
	p := w.anyProcess(rng)
	if p == nil {
		return nil, errGone
	}
	return p.dial(async), nil
}

// dial connects to the RESP front end of the process.
func (p *process) dial(async bool) net.Conn {
	p.frontOnce.Do(func() { p.front, p.asyncFront = p.newFront(false), p.newFront(true) })
	front := p.front
	if async {
		front = p.asyncFront
	}
	client, server := net.Pipe()
	front.Serve(&singleConn{conn: server}) // returns once the connection is accepted
	return clientConn{client, p}
}

func (p *process) newFront(async bool) *resp.Server {
	svc := service.New(service.Config{MaxKey: 1 << 10, MaxHold: p.m.w.maxHold, Async: async}, p.limiter, noAdmin{})
	return resp.NewFrontEnd(resp.Config{Logger: slog.New(slog.DiscardHandler), Trace: true}, svc)
}

// noAdmin has only the status that WAITAOF reads for its count of replicas, which no client uses.
type noAdmin struct{ admin.Admin }

func (noAdmin) Status() admin.Status { return admin.Status{} }

// clientConn hears nothing from a process that was killed.
type clientConn struct {
	net.Conn
	p *process
}

func (c clientConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.p.ending.Load() {
		return 0, errGone
	}
	return n, err
}

// singleConn is a listener that is closed after one connection.
type singleConn struct {
	conn     net.Conn
	accepted bool
}

func (l *singleConn) Accept() (net.Conn, error) {
	if l.accepted {
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.conn, nil
}

func (l *singleConn) Close() error   { return nil }
func (l *singleConn) Addr() net.Addr { return l.conn.LocalAddr() }
