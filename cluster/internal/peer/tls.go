package peer

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"time"

	"limitd/internal/base/peertls"
)

const (
	tlsHandshakeRecord = 0x16             // the first byte of a TLS connection
	linkDrain          = 15 * time.Second // for the calls of a replaced link to finish
	maxPlaintextPeers  = 256
)

var (
	errNeedsTLS = errors.New("peer TLS is required: give every node the same --cluster-secret-file or peer CA")
	ErrNoTLS    = errors.New("the peer closed the connection during the TLS handshake; if it has no TLS yet, set peers.allow_plaintext until it does")
)

// SetCredentials replaces the credentials. Accepted connections that they do not allow are
// closed. Outgoing connections are replaced before their next request.
func (p *Port) SetCredentials(c *peertls.Credentials) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.credentials.Store(c)
	p.epoch.Add(1)
	for conn, auth := range p.accepted {
		if auth != nil && auth.check(c) != nil {
			conn.Close()
		}
	}
}

// authentication is what the dialer of an accepted connection presented.
type authentication struct {
	chain []*x509.Certificate // nil: plaintext
}

func (a *authentication) check(c *peertls.Credentials) error {
	switch {
	case a.chain != nil && c != nil:
		return c.Verify(a.chain, "")
	case !c.AllowsPlaintext():
		return errNeedsTLS
	}
	return nil
}

// authenticate returns the connection from which the hello may be read.
func (p *Port) authenticate(raw net.Conn) (net.Conn, error) {
	conn, auth, creds := raw, &authentication{}, p.credentials.Load()
	if creds != nil {
		first := make([]byte, 1)
		if _, err := io.ReadFull(raw, first); err != nil {
			return nil, err
		}
		conn = &peekedConn{raw, io.MultiReader(bytes.NewReader(first), raw)}
		if first[0] == tlsHandshakeRecord {
			tc := tls.Server(conn, creds.Config(""))
			if err := tc.Handshake(); err != nil {
				return nil, err
			}
			conn, auth.chain = tlsConn{tc}, tc.ConnectionState().PeerCertificates
		} else if !creds.AllowsPlaintext() {
			if _, err := readHello(conn); err == nil { // tell a node why, but nothing about this cluster
				conn.Write(appendAnswer(nil, answer{version: peerVersion, code: RefusedPlaintext, raftID: "peer", text: errNeedsTLS.Error()}))
			}
			return nil, errNeedsTLS
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.accepted[raw] = auth
	if now := p.credentials.Load(); now != creds {
		return conn, auth.check(now)
	}
	return conn, nil
}

// noteTransport records how a peer was reached. When one that needed plaintext turns up with
// TLS, the outgoing connections are replaced, so that requiring TLS later breaks none.
func (p *Port) noteTransport(raftID string, conn net.Conn) {
	_, secure := conn.(tlsConn)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case secure && p.plaintext[raftID]:
		delete(p.plaintext, raftID)
		p.epoch.Add(1)
	case !secure && len(p.plaintext) < maxPlaintextPeers:
		p.plaintext[raftID] = true
	}
}

type peekedConn struct {
	net.Conn
	r io.Reader
}

func (c *peekedConn) Read(b []byte) (int, error) { return c.r.Read(b) }

// tlsConn closes without a close_notify alert. Sending one can block for seconds, and
// connections are closed under locks. Every message has its own framing.
type tlsConn struct{ *tls.Conn }

func (c tlsConn) Close() error { return c.NetConn().Close() }

// renewingConn is an outgoing Raft connection that is dialed again, between two requests,
// after the credentials changed. Raft pools connections, and would otherwise lose a
// heartbeat or a vote on each one that the peer no longer trusts.
type renewingConn struct {
	net.Conn
	port     *Port
	dial     func() (net.Conn, error)
	epoch    uint64
	answered bool // the next write begins a request
	deadline time.Time
}

func (c *renewingConn) SetDeadline(t time.Time) error {
	c.deadline = t
	return c.Conn.SetDeadline(t)
}

func (c *renewingConn) Read(b []byte) (int, error) {
	c.answered = true
	return c.Conn.Read(b)
}

func (c *renewingConn) Write(b []byte) (int, error) {
	if epoch := c.port.epoch.Load(); c.answered && epoch != c.epoch {
		c.Conn.Close()
		conn, err := c.dial()
		if err != nil {
			return 0, err
		}
		c.Conn, c.epoch = conn, epoch
		conn.SetDeadline(c.deadline)
	}
	c.answered = false
	return c.Conn.Write(b)
}

// retire closes a link once its calls have had time to finish. p.mu is held.
func (p *Port) retire(l *link) {
	p.wg.Go(func() {
		defer l.close()
		for end := time.Now().Add(linkDrain); time.Now().Before(end); {
			select {
			case <-p.ctx.Done():
				return
			case <-time.After(MaxRedial):
			}
			l.mu.Lock()
			idle := len(l.queue)+len(l.sent) == 0
			l.closed = idle
			l.mu.Unlock()
			if idle {
				return
			}
		}
	})
}
