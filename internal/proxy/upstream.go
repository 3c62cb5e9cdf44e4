package proxy

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"limitd/internal/base/handshake"
	"limitd/internal/base/socket"
	"limitd/internal/proxy/link"
)

const (
	connectTimeout = time.Second
	// dialTimeout also covers the TLS handshake and the first probe, for which a busy node may need longer.
	dialTimeout = 3 * time.Second
)

// upstream is a connection to a node.
type upstream struct {
	conn   net.Conn
	socket *socket.Conn // conn without TLS
	in     *link.Reader

	dialed     time.Time   // when its handshake began
	greeting   link.Status // the answer to its first probe, which says whose connection it is
	asked      time.Time   // when the last probe was sent
	unanswered bool        // the answer to a probe is overdue
}

// dial connects to whichever node is at an address, and agrees on the version of the protocol.
// Dials that can come in hundreds take turns, so that their handshakes delay neither calls nor probes.
func dial(ctx context.Context, a *address, self link.Proxy, takeTurns bool) (*upstream, error) {
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", a.addr)
	if err != nil {
		return nil, err
	}
	conn = socket.Wrap(conn)
	u := &upstream{conn: conn, socket: conn.(*socket.Conn), dialed: time.Now()}
	defer context.AfterFunc(ctx, u.Close)()
	conn.SetDeadline(time.Now().Add(dialTimeout))
	switch config := a.tls.Load(); {
	case config == nil:
	case takeTurns:
		u.conn, err = handshake.Client(conn, config)
	default:
		u.conn = tls.Client(conn, config)
	}
	u.in = link.NewReader(u.conn)
	if err == nil {
		err = u.greet(link.AppendLink(nil, self.For(link.Status{}), nil))
	}
	if err == nil && u.greeting.Older {
		err = u.greet([]byte(link.Probe))
	}
	if err != nil {
		u.Close()
		return nil, err
	}
	return u, nil
}

func (u *upstream) greet(probe []byte) error {
	_, err := u.conn.Write(probe)
	if err == nil {
		u.greeting, _, err = u.in.Status()
	}
	return err
}

// Close never blocks, as a TLS alert to a dead node would.
func (u *upstream) Close() { u.socket.Close() }

// Open implements pool.Conn. Between requests a node sends nothing, unless it closes the connection.
func (u *upstream) Open() bool { return u.socket.Quiet() }

// closeWrite tells the node that the client has sent all that it will.
func (u *upstream) closeWrite() {
	u.conn.(interface{ CloseWrite() error }).CloseWrite()
}

// send writes a request. It ignores an error, because there may still be a refusal to read.
func (u *upstream) send(request []byte, deadline time.Time) {
	u.conn.SetDeadline(deadline)
	u.conn.Write(request)
}
