package osutil

import (
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// BootClock is the monotonic clock that keeps counting while the machine sleeps.
	BootClock = unix.CLOCK_BOOTTIME
	// UnreadBytes is the ioctl that returns the size of a socket's receive queue.
	UnreadBytes = unix.SIOCINQ
	// TCPCork is the socket option that holds back partial segments.
	TCPCork = unix.TCP_CORK
	// PollHangUp is the event of poll for a peer that has closed its side.
	PollHangUp = unix.POLLRDHUP
	// MaxRSSUnit is the unit of Rusage.Maxrss, in bytes.
	MaxRSSUnit = 1024
)

// SyncData makes the contents of f durable, but not necessarily its timestamps.
func SyncData(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }

// StartWriteback sends a range of f to the disk without making it durable.
func StartWriteback(f *os.File, offset, n int64) error {
	return unix.SyncFileRange(int(f.Fd()), offset, n, unix.SYNC_FILE_RANGE_WRITE)
}

// Allocate extends the empty file f to size and reserves its disk space.
func Allocate(f *os.File, size int64) error { return unix.Fallocate(int(f.Fd()), 0, 0, size) }

// Prefetch hints that all of f will be read soon.
func Prefetch(f *os.File) { _ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_WILLNEED) }

// SetUserTimeout makes a TCP socket fail when sent data stays unacknowledged for d.
func SetUserTimeout(fd int, d time.Duration) error {
	return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
}

// TotalMemory returns the machine's physical memory in bytes.
func TotalMemory() (int64, error) {
	var info unix.Sysinfo_t
	err := unix.Sysinfo(&info)
	return int64(info.Totalram) * int64(info.Unit), err
}

// ResidentMemory returns the process's resident set in bytes, or 0 if it is unknown.
func ResidentMemory() int64 {
	b, _ := os.ReadFile("/proc/self/statm")
	f := strings.Fields(string(b))
	if len(f) < 2 {
		return 0
	}
	pages, _ := strconv.ParseInt(f[1], 10, 64)
	return pages * int64(os.Getpagesize())
}
