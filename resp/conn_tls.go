package resp

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"limitd/internal/base/buffers"
	"limitd/internal/base/handshake"
	"limitd/internal/base/socket"
)

// TLS sits between a session and its socket, instead of wrapping the listener. The socket
// stays visible, so idle connections return their buffers, replies leave through the outbox,
// closing never blocks, and pipeline_retry.go can see input that has not been decrypted yet.

const handshakeTimeout = 10 * time.Second

var errHandshake = errors.New("TLS handshake failed")

// tlsLayer is the TLS state of a connection. It is also the net.Conn under the session.
type tlsLayer struct {
	net.Conn
	sock    *socket.Conn
	out     *buffers.Outbox
	gate    *handshake.Conn
	session *tls.Conn
	records recordCursor

	noWait   bool    // Read must not block
	buffered bool    // the session may hold input that it has not returned
	first    [1]byte // receives the byte that ends a wait
}

func (c *conn) useTLS(config *tls.Config) {
	c.tls = &tlsLayer{Conn: c.nc, sock: c.sock, out: &c.ob}
	c.tls.gate = handshake.Gate(c.tls)
	c.tls.session = tls.Server(c.tls.gate, config)
	c.out = c.tls.session
}

func (t *tlsLayer) Write(b []byte) (int, error) { return t.out.Write(b) }

// SyscallConn lets the gate see whether the client has hung up.
func (t *tlsLayer) SyscallConn() (syscall.RawConn, error) {
	if t.sock == nil {
		return nil, errors.ErrUnsupported
	}
	return t.sock.SyscallConn()
}

// SetWriteDeadline does nothing: the outbox owns that deadline.
func (t *tlsLayer) SetWriteDeadline(time.Time) error { return nil }

// Read reports "no input yet" as a timeout, after which crypto/tls can read again.
func (t *tlsLayer) Read(b []byte) (n int, err error) {
	if !t.noWait {
		n, err = t.Conn.Read(b)
	} else if n = t.readNow(b); n == 0 {
		err = os.ErrDeadlineExceeded
	}
	t.records.advance(b[:n])
	return n, err
}

// readNow returns 0 on any error. The next blocking read finds a closed connection.
func (t *tlsLayer) readNow(b []byte) (n int) {
	if t.sock != nil {
		n, _ = t.sock.TryRead(b)
	}
	return n
}

// fill decrypts the input that has arrived. The session repeats any error at its next read.
func (t *tlsLayer) fill(room []byte) (n int) {
	t.noWait = true
	for err := error(nil); err == nil && n < len(room); {
		var more int
		more, err = t.session.Read(room[n:])
		n += more
	}
	t.noWait, t.buffered = false, n == len(room) || t.records.header > 0
	return n
}

// readTLS reads into the window. It holds no scratch while it waits.
func (c *conn) readTLS() (int, error) {
	t := c.tls
	if t.buffered {
		if n := t.fill(c.room()); n > 0 {
			return n, nil
		}
	}
	if c.s != nil && !c.park() {
		return 0, buffers.ErrFull
	}
	if n, err := t.session.Read(t.first[:]); n == 0 {
		return 0, err
	}
	room := c.room()
	if len(room) == 0 {
		return 0, buffers.ErrFull
	}
	room[0] = t.first[0]
	return 1 + t.fill(room[1:]), nil
}

func (c *conn) handshake() error {
	defer c.tls.gate.Done() // also after a panic
	c.timed = true          // the first read clears the deadline
	c.nc.SetReadDeadline(time.Now().Add(c.srv.handshakeTimeout))
	err := c.tls.session.Handshake()
	c.tls.gate.Done()                                                      // before logging, which can block
	if err == nil || err == io.EOF || errors.Is(err, syscall.ECONNRESET) { // TCP probes are not logged
		return err
	}
	if plain, ok := errors.AsType[tls.RecordHeaderError](err); ok && plain.Conn != nil {
		io.WriteString(&c.ob, "-ERR this port requires TLS\r\n")
	}
	if c.srv.saidTLS.now(time.Now()) {
		c.srv.log.Warn("TLS handshake failed; suppressing similar messages for 10s", "client", c.addr, "error", err)
	}
	return errHandshake
}

// finishOutput ends the TLS stream, if any, and waits until all replies have left.
func (c *conn) finishOutput() {
	if c.tls != nil {
		c.tls.session.CloseWrite()
	}
	c.ob.Wait()
}

// recordCursor follows the boundaries of TLS records, because crypto/tls does not say
// whether it holds part of one. A header has 5 bytes and ends with the body's length.
type recordCursor struct {
	header int    // bytes seen of the current header; 0 between records
	body   uint16 // bytes still to come, once the header is complete
}

func (r *recordCursor) advance(b []byte) {
	for len(b) > 0 {
		if r.header < 5 {
			r.header, r.body, b = r.header+1, r.body<<8|uint16(b[0]), b[1:]
		} else {
			n := min(int(r.body), len(b))
			r.body, b = r.body-uint16(n), b[n:]
		}
		if r.header == 5 && r.body == 0 {
			r.header = 0
		}
	}
}
