// Package handshake bounds the TLS handshakes that a server computes at once, so that connecting clients
// cannot starve Raft or the connected ones. [Client] does the same for a process that dials.
//
// A connection takes one of the process's places when its ClientHello has arrived, and returns it at its
// next read, write or close. A place thus covers the key exchange and the signature, but never a wait for
// the client. What follows the server's first flight, such as checking a client's certificate, needs none.
package handshake

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"net"
	"runtime"
	"sync/atomic"

	"limitd/internal/base/socket"
)

// places belongs to no synctest bubble. Waiting for it stops a bubble's clock, which no holder needs.
var places = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))

// Conn is the connection under a TLS server.
type Conn struct {
	net.Conn
	places  chan struct{}
	holding atomic.Bool
	done    atomic.Bool // the gate no longer applies

	header   [5]byte // of the first record; it ends with the body's length
	received int
}

// Gate wraps a new connection for tls.Server. If nc is a syscall.Conn, a client that hangs up or times
// out in the queue costs no cryptography. After a failed handshake, the caller must call Close or Done.
func Gate(nc net.Conn) *Conn { return &Conn{Conn: nc, places: places} }

// Read implements net.Conn. It waits for a place before it returns the end of a ClientHello.
func (c *Conn) Read(b []byte) (int, error) {
	if c.done.Load() {
		return c.Conn.Read(b)
	}
	c.release()
	n, err := c.Conn.Read(b)
	if c.received < len(c.header) {
		copy(c.header[c.received:], b[:n])
	}
	c.received += n
	if err != nil || c.received < len(c.header)+int(binary.BigEndian.Uint16(c.header[3:])) {
		return n, err
	}
	if err := c.acquire(); err != nil {
		c.release()
		return 0, err
	}
	return n, nil
}

// acquire waits for a place, and then returns an error if the handshake is no longer wanted.
func (c *Conn) acquire() error {
	c.places <- struct{}{}
	c.holding.Store(true)
	// Let the other handshakes reach the queue. On one processor, each would otherwise find the place
	// free in its turn, and all would run ahead of Raft.
	runtime.Gosched()
	if c.done.Load() {
		return net.ErrClosed
	}
	return socket.CheckOpen(c.Conn)
}

func (c *Conn) release() {
	if c.holding.Swap(false) {
		<-c.places
	}
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	switch {
	case c.done.Load():
	case asksForRetry(b):
		c.release()
	default:
		c.Done()
	}
	return c.Conn.Write(b)
}

// retryRandom marks a ServerHello as a HelloRetryRequest (RFC 8446, section 4.1.3).
var retryRandom = sha256.Sum256([]byte("HelloRetryRequest"))

// asksForRetry reports whether b is a HelloRetryRequest, or the ChangeCipherSpec that follows one. The
// server's work then comes after a second ClientHello.
func asksForRetry(b []byte) bool {
	const changeCipherSpec = 20
	return bytes.Contains(b, retryRandom[:]) || bytes.HasPrefix(b, []byte{changeCipherSpec})
}

// Done returns the connection's place, if it has one. It takes none afterwards.
func (c *Conn) Done() {
	c.done.Store(true)
	c.release()
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.Done()
	return c.Conn.Close()
}

// Listener applies [Gate] to the connections that it accepts.
type Listener struct{ net.Listener }

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return Gate(nc), nil
}
