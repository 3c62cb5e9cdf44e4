package watch

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"

	"limitd/internal/base/handshake"
	"limitd/internal/base/socket"
	"limitd/internal/proxy/link"
	"limitd/internal/proxy/timers"
)

// Socket is a connection without TLS. Its further methods are those of [socket.Conn].
type Socket interface {
	net.Conn
	CloseWrite() error
	Quiet() bool
}

func dialTCP(ctx context.Context, addr string) (Socket, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := socket.Wrap(conn).(*socket.Conn)
	c.SetLinger(0) // or else the kernel would deliver an abandoned batch when a partition heals
	return c, nil
}

// Conn is a connection to a node.
type Conn struct {
	Stream   net.Conn
	In       *link.Reader
	Greeting link.Status // the answer to its first probe, which says whose connection it is

	socket    Socket
	roundTrip atomic.Int64 // ns: the quickest answer to a probe
	asked     time.Time    // when the last probe was sent
	err       error        // of that probe
}

// dial connects to whichever node is at an address, and agrees on the version of the protocol.
// Dials that can come in hundreds take turns, so that their handshakes delay neither calls nor probes.
func (w *Watcher) dial(ctx context.Context, a *address, takeTurns bool) (*Conn, error) {
	connecting, cancel := context.WithTimeout(ctx, timers.Connect)
	defer cancel()
	began := time.Now()
	conn, err := w.cfg.Dial(connecting, a.addr)
	if err != nil {
		return nil, err
	}
	c := &Conn{Stream: conn, socket: conn}
	defer context.AfterFunc(ctx, c.Close)()
	conn.SetDeadline(time.Now().Add(timers.Handshake))
	switch config := a.tls.Load(); {
	case config == nil:
	case takeTurns:
		c.Stream, err = handshake.Client(conn, config)
	default:
		c.Stream = tls.Client(conn, config)
	}
	c.In = link.NewReader(c.Stream)
	if err == nil {
		err = c.greet(link.AppendLink(nil, w.self.For(link.Status{}), nil))
	}
	if err == nil && c.Greeting.Older {
		err = c.greet([]byte(link.Probe))
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	c.roundTrip.Store(int64(min(time.Since(began), timers.Silence)))
	return c, nil
}

func (c *Conn) greet(probe []byte) error {
	_, err := c.Stream.Write(probe)
	if err == nil {
		c.Greeting, _, err = c.In.Status()
	}
	return err
}

// Close never blocks, as a TLS alert to a dead node would.
func (c *Conn) Close() { c.socket.Close() }

// Open implements pool.Conn. Between requests a node sends nothing, unless it closes the connection.
func (c *Conn) Open() bool { return c.socket.Quiet() }

// CloseWrite tells the node that the client has sent all that it will.
func (c *Conn) CloseWrite() { c.Stream.(interface{ CloseWrite() error }).CloseWrite() }

// Send writes a request. It ignores an error, because there may still be a refusal to read.
func (c *Conn) Send(request []byte, deadline time.Time) {
	c.Stream.SetDeadline(deadline)
	c.Stream.Write(request)
}

// probe asks for the node's status. Any error but errSilent is permanent.
func (c *Conn) probe(self link.Proxy, roster link.Roster) (status link.Status, killed []link.SessionID, _ error) {
	if c.err == errSilent { // the late answer is out of date
		_, _, c.err = c.awaitStatus()
	}
	if c.err != nil {
		return status, nil, c.err
	}
	request := []byte(link.Probe)
	if c.Greeting.Linked() {
		request = link.AppendLink(nil, self.For(c.Greeting), roster)
	}
	c.asked = time.Now()
	c.Send(request, time.Now().Add(timers.Handshake))
	status, killed, c.err = c.awaitStatus()
	if c.err == nil {
		c.roundTrip.Store(min(c.roundTrip.Load(), int64(time.Since(c.asked))))
	}
	return status, killed, c.err
}

// Ping implements pool.Conn.
func (c *Conn) Ping() error {
	c.Send([]byte(link.Probe), time.Now().Add(timers.LatePing))
	_, _, err := c.In.Status()
	if _, ok := err.(link.ErrorReply); ok { // its last borrower has left a transaction open
		return nil
	}
	return err
}

func (c *Conn) awaitStatus() (link.Status, []link.SessionID, error) {
	held := link.LongestHold + time.Duration(c.roundTrip.Load()) + timers.Overdue // is longer only for a distant node
	if c.silentFor(max(timers.Silence, held)) && c.silentFor(timers.SecondLook) {
		return link.Status{}, nil, errSilent
	}
	c.Stream.SetReadDeadline(time.Now().Add(timers.Silence))
	return c.In.Status()
}

func (c *Conn) silentFor(d time.Duration) bool {
	c.Stream.SetReadDeadline(time.Now().Add(d))
	_, err := c.In.Peek(1)
	return errors.Is(err, os.ErrDeadlineExceeded)
}
