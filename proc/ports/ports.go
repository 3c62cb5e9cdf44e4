// Package ports holds ports for nodes that a test starts.
package ports

import (
	"runtime"
	"syscall"
)

// Reservation holds a port until Close: a socket that is bound and does not listen. A node
// can bind the port again and again (both sides set SO_REUSEADDR, and only one listens), but
// the kernel gives it to nobody else: not to another reservation, in any process, nor to a
// ":0" listener or an outgoing connection.
//
// Only Linux lets two sockets share an address in this way. Elsewhere, the port is free but not held.
type Reservation struct {
	fd   int
	Port int
}

// Addresses to reserve on.
var (
	Loopback = [4]byte{127, 0, 0, 1}
	All      = [4]byte{}
)

// Reserve binds port on an address; port 0 lets the kernel choose one that is free there.
func Reserve(on [4]byte, port int) (Reservation, error) {
	syscall.ForkLock.RLock() // no child may inherit the socket
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return Reservation{}, err
	}
	// Without SO_REUSEADDR the bind fails if any other socket has the port. Set afterwards,
	// the option admits the node's listener.
	err = syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: on})
	if err == nil {
		err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	}
	var name syscall.Sockaddr
	if err == nil {
		name, err = syscall.Getsockname(fd)
	}
	if err != nil {
		syscall.Close(fd)
		return Reservation{}, err
	}
	if runtime.GOOS != "linux" {
		syscall.Close(fd)
		fd = -1
	}
	return Reservation{fd, name.(*syscall.SockaddrInet4).Port}, nil
}

// Close gives the port back.
func (r Reservation) Close() { syscall.Close(r.fd) }
