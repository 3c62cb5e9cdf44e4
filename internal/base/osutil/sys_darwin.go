package osutil

import (
	"math"
	"os"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// BootClock is the monotonic clock that keeps counting while the machine sleeps.
	BootClock = unix.CLOCK_MONOTONIC_RAW // mach_continuous_time
	// UnreadBytes is the ioctl that returns the size of a socket's receive queue.
	UnreadBytes = 0x4004667f // FIONREAD, _IOR('f', 127, int)
	// TCPCork is the socket option that holds back partial segments.
	TCPCork = unix.TCP_NOPUSH
	// PollHangUp is the event of poll for a peer that has closed its side.
	PollHangUp = unix.POLLHUP
	// MaxRSSUnit is the unit of Rusage.Maxrss, in bytes.
	MaxRSSUnit = 1
)

// SyncData makes the contents of f durable. On macOS, File.Sync uses F_FULLFSYNC.
func SyncData(f *os.File) error { return f.Sync() }

// StartWriteback sends f to the disk without making it durable: on macOS, fsync does
// not flush the drive's cache.
func StartWriteback(f *os.File, _, _ int64) error { return unix.Fsync(int(f.Fd())) }

// Allocate extends the empty file f to size and reserves its disk space.
func Allocate(f *os.File, size int64) error {
	store := unix.Fstore_t{Flags: unix.F_ALLOCATEALL, Posmode: unix.F_PEOFPOSMODE, Length: size}
	if err := unix.FcntlFstore(f.Fd(), unix.F_PREALLOCATE, &store); err != nil {
		return err
	}
	return f.Truncate(size)
}

// Prefetch hints that f will be read soon. The hint covers at most 2 GiB.
func Prefetch(f *os.File) {
	info, err := f.Stat()
	if err != nil {
		return
	}
	advice := &unix.Radvisory_t{Count: int32(min(info.Size(), math.MaxInt32))}
	var pin runtime.Pinner // the address is passed as an integer
	pin.Pin(advice)
	defer pin.Unpin()
	_, _ = unix.FcntlInt(f.Fd(), unix.F_RDADVISE, int(uintptr(unsafe.Pointer(advice))))
}

// SetUserTimeout makes a TCP socket fail when sent data stays unacknowledged for d,
// rounded up to seconds.
func SetUserTimeout(fd int, d time.Duration) error {
	return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_RXT_CONNDROPTIME, int(math.Ceil(d.Seconds())))
}

// TotalMemory returns the machine's physical memory in bytes.
func TotalMemory() (int64, error) {
	n, err := unix.SysctlUint64("hw.memsize")
	return int64(n), err
}

// ResidentMemory returns the process's resident set in bytes, or 0 if it is unknown.
func ResidentMemory() int64 {
	// This is proc_pidinfo(PROC_PIDTASKINFO), whose libc wrapper needs cgo.
	const callPIDInfo, taskInfo = 2, 4
	var info struct {
		virtual, resident uint64
		_                 [80]byte
	}
	_, _, errno := syscall.Syscall6(syscall.SYS_PROC_INFO, callPIDInfo, uintptr(os.Getpid()), taskInfo, 0,
		uintptr(unsafe.Pointer(&info)), unsafe.Sizeof(info))
	if errno != 0 {
		return 0
	}
	return int64(info.resident)
}
