package resp

import (
	"cmp"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime/debug"
	"slices"
	"time"

	"limitd/internal/base/buffers"
	"limitd/internal/base/socket"
	"limitd/internal/wire"

	"github.com/tidwall/redcon"
)

// conn is one connection and its goroutine.
//
// While it waits for its client, it keeps no buffer except for an incomplete command. It
// tries each read at once, with a scratch from the pool. If no input is there, it returns the
// scratch and waits in Go's network poller. So thousands of idle connections cost little more
// than their goroutines, and a busy one makes no more system calls than a plain Read.
type conn struct {
	client
	nc   net.Conn
	sock *socket.Conn // nc, or nil if that is not a socket
	ob   buffers.Outbox
	tls  *tlsLayer // nil: plaintext

	early []byte        // input that was read during a WAIT
	half  half          // an incomplete command, kept while the scratch is in the pool
	in    buffers.Share // this connection's part of the memory budget for incomplete commands
	whole time.Time     // the deadline for the rest of a large incomplete command
	timed bool          // there is a deadline

	until time.Time // while the server drains: when to stop reading
	last  bool      // no further read follows
}

func newConn(s *Server, nc net.Conn) *conn {
	if t, ok := nc.(*net.TCPConn); ok {
		t.SetKeepAliveConfig(keepAlive)
	}
	nc = socket.WrapClient(nc)
	c := &conn{nc: nc}
	c.sock, _ = nc.(*socket.Conn)
	c.client.srv = s
	c.client.out, c.hangUp = &c.ob, nc.Close
	c.since = time.Now()
	c.used.Store(int64(time.Since(s.started)))
	c.proto.Store(2)
	c.addr, c.laddr = nc.RemoteAddr().String(), nc.LocalAddr().String()
	if a, err := netip.ParseAddrPort(c.addr); err == nil {
		c.ip = a.Addr().Unmap()
	}
	c.client.start()
	c.in.Of = &s.buffers
	c.ob.Init(nc, &s.buffers, s.cfg.WriteTimeout, s.cfg.OutputBuffer)
	c.batch.arrived = c.inputArrived
	c.watch = c.watchClose
	c.transport = nc
	if s.cfg.TLS != nil {
		c.useTLS(s.cfg.TLS)
	}
	return c
}

// serve answers the client until either side ends the connection, and then cleans up.
func (c *conn) serve() {
	defer c.srv.remove(c)
	err := c.run()
	c.in.Hold(0)
	c.endSubscriptions()
	c.inbox.resume()
	c.endTransaction()
	c.closeBackup()
	c.unlink()
	if c.s != nil {
		c.srv.pool.put(c.s)
		c.s = nil
	}
	switch {
	case err == wire.ErrHTTP:
		c.srv.tellOfHTTP(c.addr)
		c.nc.Close()
	case err == errQuit, err == errDraining, err == errGuessing, err == errHandshake, errors.As(err, new(wire.ProtocolError)), errors.As(err, new(panicError)):
		c.finishOutput()
		linger(c.nc)
	case err == buffers.ErrFull:
		c.srv.svc.Refusals.Note(err.Error(), c.addr)
		c.out.Write(redcon.AppendError(nil, "ERR "+err.Error()))
		linger(c.nc)
	case err == io.EOF: // perhaps it still reads: printf … | nc
		c.finishOutput()
		c.nc.Close()
	default:
		c.nc.Close()
	}
}

var errDraining = errors.New("the server is draining")

type panicError struct{ value any }

func (e panicError) Error() string { return "panic" }

// run reads and answers commands until an error occurs. A panic ends only this connection,
// and the replies that were ready before it are still written.
func (c *conn) run() (err error) {
	defer func() {
		if v := recover(); v != nil {
			c.srv.log.Error("a command panicked; its connection is closed", "client", c.addr, "panic", v, "stack", string(debug.Stack()))
			if c.s != nil {
				c.flush()
				c.s = nil // not to be used again
			}
			err = panicError{v}
		}
	}()
	if c.tls != nil {
		if err := c.handshake(); err != nil {
			return err
		}
	}
	for {
		if err := c.read(); err != nil {
			return err
		}
		for more := true; more; {
			if err := c.refreshUser(); err != nil {
				return err
			}
			s := c.s
			n, again, err := c.answer(s.in[s.r:s.w])
			if err != nil {
				return err
			}
			if s.r += n; n > 0 {
				c.whole = time.Time{}
			}
			more = again
		}
	}
}

// read waits for input, and appends it to the unparsed bytes in the scratch.
func (c *conn) read() error {
	c.setDeadline()
	if c.srv.draining.Load() && c.over() { // checked after setDeadline, which may have overwritten Drain's deadline
		return errDraining
	}
	early := len(c.early) > 0
	n, err := c.receive()
	if n > 0 {
		if c.srv.draining.Load() {
			c.seal()
		}
		c.s.w += n
		c.batch.filled = c.s.w == len(c.s.in) || early || c.tls != nil // TLS splits even a short pipeline into several writes
		c.srv.svc.Metrics.BytesIn.Add(uint64(n))
		return nil
	}
	if errors.Is(err, os.ErrDeadlineExceeded) && c.srv.draining.Load() {
		return errDraining
	}
	return err
}

// receive reads into the scratch from wherever the next input is.
func (c *conn) receive() (int, error) {
	switch {
	case len(c.early) > 0:
		return c.readEarly()
	case c.tls != nil:
		return c.readTLS()
	case c.sock != nil:
		return c.sock.ReadLent(c)
	}
	room, err := c.Lend()
	if err != nil {
		return 0, err
	}
	return c.nc.Read(room)
}

// Lend implements socket.Lender.
func (c *conn) Lend() ([]byte, error) {
	room := c.room()
	if room == nil {
		return nil, buffers.ErrFull
	}
	return room, nil
}

// Reclaim implements socket.Lender.
func (c *conn) Reclaim() error {
	if !c.park() {
		return buffers.ErrFull
	}
	return nil
}

// room returns the buffer to read into, and first takes a scratch from the pool if the connection
// has none. It returns nil if an incomplete command needs more memory than is available.
func (c *conn) room() []byte {
	if c.s == nil {
		c.s = c.srv.pool.get()
		c.s.parser.Strict = c.user() == nil
		if c.half.in != nil {
			c.s.resume(&c.half)
		}
	}
	return c.s.room(max(readSize, c.s.parser.MaxRequest()), &c.in)
}

// clients is the list of sessions, oldest first. It includes those behind proxies.
func (s *Server) clients() []*client {
	list := s.proxies.appendGuests(nil)
	for _, c := range s.snapshot() {
		attached := c.link.Load() != nil && c.guest.Load() != nil // its guest is listed
		if !attached {
			list = append(list, &c.client)
		}
	}
	slices.SortFunc(list, func(a, b *client) int { return cmp.Compare(a.id, b.id) })
	return list
}
