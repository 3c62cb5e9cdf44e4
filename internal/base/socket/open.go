package socket

import (
	"io"
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"limitd/internal/base/osutil"
)

// CheckOpen returns an error if either side has closed the socket, or its read deadline has passed.
// The error is io.EOF if the other side has hung up, and nothing is left to read.
func CheckOpen(nc net.Conn) error {
	if c, ok := nc.(interface{ HungUp() bool }); ok && c.HungUp() { // a connection in memory
		return io.EOF
	}
	sock, ok := nc.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := sock.SyscallConn()
	if err != nil {
		return nil // there is no socket to ask
	}
	hungUp := false
	err = raw.Read(func(fd uintptr) bool {
		n, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK)
		hungUp = n == 0 || err == syscall.ECONNRESET
		return true
	})
	if hungUp {
		return io.EOF
	}
	return err
}

// PeerClosed reports whether the other side has hung up or closed its direction, even behind unread input.
// It is false for a connection that cannot tell, such as a net.Pipe, and does not wait for a concurrent read.
func PeerClosed(nc net.Conn) bool {
	c, ok := nc.(interface{ PeerClosed() bool })
	return ok && c.PeerClosed()
}

// PeerClosed implements the function of that name.
func (c *Conn) PeerClosed() (closed bool) {
	c.raw.Control(func(fd uintptr) {
		closed = pollNow(unix.PollFd{Fd: int32(fd), Events: osutil.PollHangUp})
	})
	return closed
}
