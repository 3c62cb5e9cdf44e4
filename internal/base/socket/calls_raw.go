//go:build linux && !race

package socket

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Unlike read and write, recvfrom and sendto bypass the kernel's file layer, and can be told never to wait.

func rawRead(fd int, b []byte) (int, error) {
	return rawCall(unix.SYS_RECVFROM, fd, b, unix.MSG_DONTWAIT)
}

func rawWrite(fd int, b []byte) (int, error) {
	return rawCall(unix.SYS_SENDTO, fd, b, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
}

func rawCall(number uintptr, fd int, b []byte, flags uintptr) (int, error) {
	n, _, errno := syscall.RawSyscall6(number, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), flags, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// pollNow reports whether an event has happened, without waiting. A signal interrupts it only if there is none.
func pollNow(fd unix.PollFd) bool {
	var now unix.Timespec
	n, _, errno := syscall.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&fd)), 1, uintptr(unsafe.Pointer(&now)), 0, 0, 0)
	return errno == 0 && n > 0
}
