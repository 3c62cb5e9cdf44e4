package memnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// window is how many bytes may be unread before a write waits.
const window = 256 << 10

// conn is one end of a connection.
type conn struct {
	addr    net.Addr
	peer    *conn
	changed *sync.Cond // shared with the peer; its lock guards the fields below

	unread          bytes.Buffer
	closed          bool
	ended           bool // it writes no more
	readBy, writeBy time.Time
}

// Pipe is like net.Pipe, but a write does not wait for its reader until the window is full.
func Pipe() (net.Conn, net.Conn) { return pair(&net.TCPAddr{}, &net.TCPAddr{}) }

func pair(clientAddr, serverAddr net.Addr) (client, server *conn) {
	changed := sync.NewCond(new(sync.Mutex))
	client = &conn{addr: clientAddr, changed: changed}
	server = &conn{addr: serverAddr, changed: changed, peer: client}
	client.peer = server
	return client, server
}

func (c *conn) Read(b []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for {
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case passed(c.readBy):
			return 0, os.ErrDeadlineExceeded
		case c.unread.Len() > 0:
			c.changed.Broadcast()
			return c.unread.Read(b)
		case c.peer.ended:
			return 0, io.EOF
		}
		c.wait(c.readBy)
	}
}

func (c *conn) Write(b []byte) (sent int, err error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for {
		switch {
		case c.closed:
			return sent, net.ErrClosed
		case passed(c.writeBy):
			return sent, os.ErrDeadlineExceeded
		case c.peer.closed, c.ended:
			return sent, syscall.EPIPE
		}
		if n := min(window-c.peer.unread.Len(), len(b)-sent); n > 0 {
			c.peer.unread.Write(b[sent : sent+n])
			sent += n
			c.changed.Broadcast()
		}
		if sent == len(b) {
			return sent, nil
		}
		c.wait(c.writeBy)
	}
}

func passed(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

// wait releases the lock until something changes or the deadline passes.
func (c *conn) wait(deadline time.Time) {
	if !deadline.IsZero() {
		timer := time.AfterFunc(time.Until(deadline), func() { c.change(func() {}) })
		defer timer.Stop()
	}
	c.changed.Wait()
}

// change calls f under the lock, and wakes the readers and writers of both ends.
func (c *conn) change(f func()) error {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	f()
	c.changed.Broadcast()
	return nil
}

// Close ends the connection. The peer can still read what was written.
func (c *conn) Close() error { return c.change(func() { c.closed, c.ended = true, true }) }

// CloseWrite ends only this direction.
func (c *conn) CloseWrite() error { return c.change(func() { c.ended = true }) }

// Quiet reports whether the connection is open, and neither input nor its end has arrived.
func (c *conn) Quiet() (quiet bool) {
	c.change(func() { quiet = !c.closed && !c.peer.ended && c.unread.Len() == 0 })
	return quiet
}

// PeerClosed reports whether the other side writes no more.
func (c *conn) PeerClosed() (closed bool) {
	c.change(func() { closed = c.peer.ended })
	return closed
}

// HungUp reports whether the next read would return io.EOF.
func (c *conn) HungUp() (hungUp bool) {
	c.change(func() { hungUp = c.peer.ended && c.unread.Len() == 0 })
	return hungUp
}

func (c *conn) SetDeadline(t time.Time) error      { return c.change(func() { c.readBy, c.writeBy = t, t }) }
func (c *conn) SetReadDeadline(t time.Time) error  { return c.change(func() { c.readBy = t }) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.change(func() { c.writeBy = t }) }

func (c *conn) LocalAddr() net.Addr  { return c.addr }
func (c *conn) RemoteAddr() net.Addr { return c.peer.addr }
