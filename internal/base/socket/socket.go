// Package socket reads and writes stream sockets at less cost than package net, and without waiting if asked.
//
// Go tells its scheduler about each system call, in case the call blocks. That wakes the runtime's monitor
// thread, which then polls every 20 µs and hands the caller's processor to another thread. A call on a
// non-blocking socket needs none of this, so on Linux it is made raw: without telling the scheduler.
// Waiting, deadlines and closing are still those of package net, and so are the errors.
//
// The monitor also preempts goroutines. After an idle period it starts only with the next timer or
// ordinary system call, so the first preemption can come that much later.
//
// Every read asks the kernel before it waits, although that often finds nothing. Go's poller forgets
// earlier events when a read begins, and even TCP_INQ does not show a reset that came with the last data.
package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"limitd/internal/base/osutil"
)

// maxRaw bounds the bytes of a raw call, because the garbage collector has to wait for its end.
const maxRaw = 64 << 10

// A client's backlog is served until it reaches both bounds, and then other goroutines get to run.
const (
	yieldAfter = 4 << 10                // bytes: the smallest buffer that a front end reads into, that of net/http
	timeSlice  = 400 * time.Microsecond // yielding after each buffer would cost quick pipelines a tenth of their rate
)

// stream is what TCP and Unix connections have in common.
type stream interface {
	net.Conn
	syscall.Conn
	CloseWrite() error
}

// Conn is a TCP or Unix stream connection. It is safe for concurrent use.
type Conn struct {
	stream
	raw syscall.RawConn
	in  reader
	out writer
}

// Wrap returns a *Conn for a TCP or Unix stream connection. It returns any other connection unchanged.
func Wrap(nc net.Conn) net.Conn {
	switch nc.(type) {
	case *net.TCPConn, *net.UnixConn:
	default:
		return nc
	}
	s := nc.(stream)
	raw, err := s.SyscallConn()
	if err != nil {
		return nc
	}
	c := &Conn{stream: s, raw: raw}
	c.in.callback = c.in.attempt
	c.out.callback = c.out.attempt
	return c
}

// WrapClient is Wrap for a connection from a client. Its reads yield the processor while the client
// sends faster than it is served.
//
// Such reads never wait, so Go would let each connection run for 10 to 20 ms at a time. A few dozen of them
// would then delay Raft's messages and a proxy's probes by more than the silence timeout.
func WrapClient(nc net.Conn) net.Conn {
	nc = Wrap(nc)
	if c, ok := nc.(*Conn); ok {
		c.in.yield = Yield
	}
	return nc
}

// yielding is a semaphore that keeps Go's run queue short, however many clients have a backlog.
var yielding = make(chan struct{}, 4*runtime.GOMAXPROCS(0))

// Yield lets other goroutines run before one that serves a client with a backlog. It holds the semaphore
// only while it is runnable, so no client can block another.
func Yield() {
	yielding <- struct{}{}
	runtime.Gosched()
	<-yielding
}

// Listener applies [WrapClient] to the connections that it accepts.
type Listener struct{ net.Listener }

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	return WrapClient(nc), err
}

// transfer holds the arguments and results of one read or write, which a closure would have to allocate.
type transfer struct {
	buf  []byte
	wait bool
	n    int
	err  error
}

type reader struct {
	mu       sync.Mutex
	callback func(fd uintptr) bool
	transfer
	lender Lender // nil: buf is the caller's
	late   error  // followed the data of the last read; the kernel reports it only once

	yield   func()    // nil: reads never yield
	backlog int       // bytes of consecutive reads that filled their buffers, since the last yield
	since   time.Time // of that yield, or of the first of those reads; zero without a backlog
}

// A Lender provides a read buffer only while there may be input, so that an idle connection needs none.
// An error from either method ends the read. The methods must not use the connection.
type Lender interface {
	// Lend returns the buffer, which must not be empty.
	Lend() ([]byte, error)
	// Reclaim takes the buffer back unused, before the read waits.
	Reclaim() error
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) { return c.read(b, nil, true) }

// TryRead is Read, but returns 0 and no error instead of waiting for input.
func (c *Conn) TryRead(b []byte) (int, error) { return c.read(b, nil, false) }

// ReadLent is Read into the buffer that l has lent last.
func (c *Conn) ReadLent(l Lender) (int, error) { return c.read(nil, l, true) }

func (c *Conn) read(b []byte, l Lender, wait bool) (int, error) {
	if len(b) == 0 && l == nil {
		return c.stream.Read(b)
	}
	r := &c.in
	r.mu.Lock()
	defer r.mu.Unlock()
	r.transfer = transfer{buf: b, wait: wait}
	r.lender = l
	err := c.raw.Read(r.callback)
	// Yielding before the read could let a short deadline pass although input is there.
	if r.yield != nil && r.backlog > 0 {
		r.yieldIfDue()
	}
	return c.finish("read", &r.transfer, err)
}

// yieldIfDue is called after a read that has filled its buffer.
func (r *reader) yieldIfDue() {
	switch {
	case r.since.IsZero():
		r.since = time.Now()
	case r.backlog >= yieldAfter && time.Since(r.since) >= timeSlice:
		r.yield()
		r.backlog = 0
		r.since = time.Now()
	}
}

// attempt reads once. It returns false to be called again when the socket is readable.
func (r *reader) attempt(fd uintptr) bool {
	b := r.buf
	if r.lender != nil {
		b, r.err = r.lender.Lend()
		if r.err != nil {
			return true
		}
	}
	r.n, r.err = r.fill(int(fd), b)
	r.backlog += r.n
	if r.n < len(b) {
		r.backlog = 0
		r.since = time.Time{}
	}
	if r.err != syscall.EAGAIN {
		return true
	}
	r.err = nil
	if r.lender != nil {
		r.err = r.lender.Reclaim()
	}
	return r.err != nil || !r.wait
}

// fill reads all that has arrived and fits. Callers take a short read to mean that nothing else was there.
func (r *reader) fill(fd int, b []byte) (int, error) {
	if r.late != nil {
		err := r.late
		r.late = nil
		return 0, err
	}
	n, err := uninterrupted(rawRead, fd, b[:min(len(b), maxRaw)])
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	if n < maxRaw || n == len(b) {
		return n, err
	}
	more, err := uninterrupted(syscall.Read, fd, b[n:])
	if err != syscall.EAGAIN {
		r.late = err
	}
	return n + more, nil
}

type writer struct {
	mu       sync.Mutex
	callback func(fd uintptr) bool
	transfer
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) { return c.write(b, true) }

// TryWrite is Write, but returns a short count and no error instead of waiting for room.
func (c *Conn) TryWrite(b []byte) (int, error) { return c.write(b, false) }

func (c *Conn) write(b []byte, wait bool) (int, error) {
	w := &c.out
	w.mu.Lock()
	defer w.mu.Unlock()
	w.transfer = transfer{buf: b, wait: wait}
	err := c.raw.Write(w.callback)
	return c.finish("write", &w.transfer, err)
}

// attempt writes what fits. It returns false to be called again when the socket is writable.
func (w *writer) attempt(fd uintptr) bool {
	call := rawWrite
	if len(w.buf) > maxRaw {
		call = syscall.Write
	}
	for w.n < len(w.buf) && w.err == nil {
		n, err := uninterrupted(call, int(fd), w.buf[w.n:])
		if err == syscall.EAGAIN {
			return !w.wait
		}
		w.n += n
		w.err = err
	}
	return true
}

// uninterrupted repeats a system call that a signal has interrupted.
func uninterrupted(call func(int, []byte) (int, error), fd int, b []byte) (int, error) {
	for {
		n, err := call(fd, b)
		if err != syscall.EINTR {
			return max(n, 0), err
		}
	}
}

// finish releases the buffer of a transfer, and returns its result as package net would.
func (c *Conn) finish(op string, t *transfer, pollErr error) (int, error) {
	t.buf = nil
	var cause error
	errno, failed := t.err.(syscall.Errno)
	switch {
	case pollErr != nil:
		cause = errors.Unwrap(pollErr) // without its "raw-read" or "raw-write"
	case failed:
		cause = os.NewSyscallError(op, errno)
	default:
		return t.n, t.err
	}
	return t.n, &net.OpError{Op: op, Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: cause}
}

// Unread returns the number of bytes that wait in the socket.
func (c *Conn) Unread() (n int) {
	c.raw.Control(func(fd uintptr) { n, _ = unix.IoctlGetInt(int(fd), osutil.UnreadBytes) })
	return n
}

// Quiet reports whether the connection is open, and neither input nor its end has arrived.
func (c *Conn) Quiet() bool {
	var err error
	c.raw.Control(func(fd uintptr) { _, _, err = syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK) })
	return err == syscall.EAGAIN
}

// Cork makes TCP hold back short writes, so that they leave together with the end of the stream.
func (c *Conn) Cork() {
	c.raw.Control(func(fd uintptr) { syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, osutil.TCPCork, 1) })
}

// SetLinger is that of net.TCPConn.
func (c *Conn) SetLinger(sec int) error {
	tcp, ok := c.stream.(*net.TCPConn)
	if !ok {
		return errors.ErrUnsupported
	}
	return tcp.SetLinger(sec)
}
