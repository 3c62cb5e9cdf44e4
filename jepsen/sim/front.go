package sim

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"

	"limitd/internal/service"
	"limitd/internal/service/admin"
	"limitd/resp"
)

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
	client, server := net.Pipe()
	p.front(async).Serve(&singleConn{conn: server}) // returns once the connection is accepted
	return clientConn{client, p}
}

// frontAddr is where proxies reach a node. Asynchronous calls have a port of their own.
func frontAddr(host string, async bool) string {
	if async {
		return host + ":6380"
	}
	return host + ":6379"
}

func (m *machine) ip() string { return netip.MustParseAddrPort(m.member.Peer).Addr().String() }

// listen serves both ports on the network, until the process ends.
func (p *process) listen() {
	for _, async := range []bool{false, true} {
		if ln, err := p.nic.Listen(context.Background(), frontAddr(p.m.ip(), async)); err == nil {
			go p.front(async).Serve(ln)
		} else if err != errHostDead {
			p.m.w.fail("%s: %v", p.name, err)
		}
	}
}

func (p *process) front(async bool) *resp.Server {
	p.frontOnce.Do(func() { p.syncFront, p.asyncFront = p.newFront(false), p.newFront(true) })
	if async {
		return p.asyncFront
	}
	return p.syncFront
}

func (p *process) newFront(async bool) *resp.Server {
	svc := service.New(service.Config{MaxKey: 1 << 10, MaxHold: p.m.w.maxHold, Async: async}, p.limiter, statusAdmin{p: p})
	return resp.NewFrontEnd(resp.Config{Logger: slog.New(slog.DiscardHandler), Trace: true, AwaitElection: p.node.AwaitElection}, svc)
}

// statusAdmin has only the part of the status that a proxy's probes read.
type statusAdmin struct {
	admin.Admin
	p *process
}

func (a statusAdmin) Status() admin.Status {
	s := a.p.node.Status()
	return admin.Status{
		ID: s.ID, Role: s.Role, LeaderID: s.LeaderID, Term: s.Term, ClusterID: s.ClusterID, Generation: s.Generation,
		WritesEntry: s.WritesEntry, Leaderless: s.Leaderless, Alone: s.Alone, Loading: a.p.loading.Load(),
	}
}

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
