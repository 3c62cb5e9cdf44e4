//go:build !linux || race

package socket

import "syscall"

// Other systems make ordinary calls. So does the race detector, which learns from them that the
// buffer was used, and that a write happened before the read of its bytes.

func rawRead(fd int, b []byte) (int, error) { return syscall.Read(fd, b) }

func rawWrite(fd int, b []byte) (int, error) { return syscall.Write(fd, b) }
