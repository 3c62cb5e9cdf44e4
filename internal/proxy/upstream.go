package proxy

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"limitd/internal/base/socket"
	"limitd/internal/proxy/link"
)

// dialTimeout bounds connecting and the TLS handshake.
const dialTimeout = time.Second

// upstream is a connection to a node.
type upstream struct {
	conn   net.Conn
	socket *socket.Conn // conn without TLS
	in     *link.Reader
	unbind func() bool

	peer peer      // set for a session's connection
	used time.Time // when its last batch began
}

// dial connects to a node. The connection is closed when ctx ends.
func dial(ctx context.Context, n *node, deadline time.Time) (*upstream, error) {
	dialing, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(dialing, "tcp", n.addr)
	if err != nil {
		return nil, err
	}
	conn = socket.Wrap(conn)
	u := &upstream{conn: conn, socket: conn.(*socket.Conn), used: time.Now()}
	if config := n.tls.Load(); config != nil {
		secure := tls.Client(conn, config)
		if err := secure.HandshakeContext(dialing); err != nil {
			conn.Close()
			return nil, err
		}
		u.conn = secure
	}
	u.in = link.NewReader(u.conn)
	u.unbind = context.AfterFunc(ctx, func() { conn.Close() })
	return u, nil
}

// close never blocks, as a TLS alert to a dead node would.
func (u *upstream) close() {
	u.unbind()
	u.socket.Close()
}

// closeWrite tells the node that the client has sent all that it will.
func (u *upstream) closeWrite() {
	u.conn.(interface{ CloseWrite() error }).CloseWrite()
}

// idleAfter is the pause after which a connection is checked before it is used.
const idleAfter = 100 * time.Millisecond

// usable reports whether the connection is still open, as far as this machine knows. A batch that is
// written to a closed one would be in doubt, although no node has seen it.
func (u *upstream) usable(now time.Time) bool {
	if u.peer.life.Err() != nil {
		return false
	}
	if now.Sub(u.used) < idleAfter {
		return true
	}
	// Between batches a node sends nothing, unless it closes the connection.
	return u.socket.Quiet()
}

// loginError is a node's refusal to repeat a login that another node has accepted.
type loginError struct{ link.ErrorReply }

// restore repeats a client's login, and restores its session.
func (u *upstream) restore(state *sessionState, deadline time.Time) error {
	u.conn.SetDeadline(deadline)
	out := state.login[:len(state.login):len(state.login)]
	if len(state.session) > 0 {
		out = link.AppendResume(out, state.session, state.queue)
	}
	if len(out) == 0 {
		return nil
	}
	if _, err := u.conn.Write(out); err != nil {
		return err
	}
	if len(state.login) > 0 {
		err := u.in.OK()
		if reply, ok := err.(link.ErrorReply); ok && hasCode(reply, "WRONGPASS") {
			return loginError{reply}
		}
		if err != nil || len(state.session) == 0 {
			return err
		}
	}
	return u.in.OK()
}
