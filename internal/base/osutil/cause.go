package osutil

import (
	"errors"
	"net"
	"syscall"
)

// Cause strips the operation, system call, path and address from a file or network error,
// for a message that names them itself.
func Cause(err error) error {
	var (
		errno syscall.Errno
		dns   *net.DNSError
		addr  *net.AddrError
		op    *net.OpError
	)
	switch {
	case errors.As(err, &errno):
		return errno
	case errors.As(err, &dns):
		return errors.New(dns.Err)
	case errors.As(err, &addr):
		return errors.New(addr.Err)
	case errors.As(err, &op):
		return op.Err
	}
	return err
}
