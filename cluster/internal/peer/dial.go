package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"limitd/internal/base/peertls"
)

const dialTimeout = 2 * time.Second // connect and handshake of a link

// dialFor connects and makes the handshake, all within timeout. An error means that nothing
// but the handshake was sent.
func (p *Port) dialFor(ctx context.Context, to linkKey, purpose uint8, timeout time.Duration) (net.Conn, error) {
	h := Hello{version: peerVersion, purpose: purpose, RaftID: p.cfg.RaftID, Expect: to.member}
	if !to.stranger {
		h.Identity = p.cfg.Identity()
	}
	if !to.anyone && to.member == "" {
		h.Expect = p.cfg.Lookup(to.addr)
	}
	if to.guest {
		h.RaftID = guestPrefix + h.RaftID
	}
	deadline, creds := time.Now().Add(timeout), p.credentials.Load()
	conn, err := p.connect(ctx, to.addr, h, creds, deadline)
	if errors.Is(err, ErrNoTLS) && creds.AllowsPlaintext() {
		return p.connect(ctx, to.addr, h, nil, deadline)
	}
	return conn, err
}

// connect makes one connection, in plaintext if creds is nil.
func (p *Port) connect(ctx context.Context, addr string, h Hello, creds *peertls.Credentials, deadline time.Time) (net.Conn, error) {
	raw, err := p.cfg.Network.Dial(ctx, addr, deadline)
	if err != nil {
		return nil, fmt.Errorf("dial peer %q: %w", addr, err)
	}
	// Close must not wait for a peer that is silent in the handshake.
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	raw.SetDeadline(deadline)
	conn := raw
	if creds != nil {
		host, _, _ := net.SplitHostPort(addr)
		tc := tls.Client(raw, creds.Config(host))
		conn, err = tlsConn{tc}, tc.Handshake()
	}
	switch {
	case err == nil:
		err = p.introduce(conn, addr, h)
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		err = ErrNoTLS
	case errors.Is(err, peertls.ErrUntrusted):
		p.log.warn("tls "+addr, "peer authentication failed", "address", addr, "error", err)
	}
	if !stop() && err == nil {
		err = errClosed
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("peer %q: %w", addr, err)
	}
	conn.SetDeadline(time.Time{})
	return conn, nil
}

// forgetAtClose has the kernel drop what it has not yet delivered when the connection
// is closed. Else it goes on trying, and calls whose callers have long been told that
// nobody knows arrive when the network is whole again, many seconds later.
func forgetAtClose(conn net.Conn) {
	if c, ok := conn.(tlsConn); ok {
		conn = c.NetConn()
	}
	if c, ok := conn.(interface{ SetLinger(sec int) error }); ok {
		c.SetLinger(0)
	}
}
