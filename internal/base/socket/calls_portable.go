//go:build !linux || race

package socket

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Other systems make ordinary calls. So does the race detector, which learns from them that the
// buffer was used, and that a write happened before the read of its bytes.

func rawRead(fd int, b []byte) (int, error) { return syscall.Read(fd, b) }

func rawWrite(fd int, b []byte) (int, error) { return syscall.Write(fd, b) }

// pollNow reports whether an event has happened, without waiting. A signal interrupts it only if there is none.
func pollNow(fd unix.PollFd) bool {
	n, _ := unix.Poll([]unix.PollFd{fd}, 0)
	return n > 0
}
