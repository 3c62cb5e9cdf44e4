//go:build simdisk

package logstore

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// syncSegment simulates a private disk with 2 ms syncs, for benchmarks. Nothing is made
// durable. It blocks its thread in a system call, as a real sync does.
func syncSegment(*os.File) error {
	left := unix.NsecToTimespec(int64(2 * time.Millisecond))
	for {
		if err := unix.Nanosleep(&left, &left); err != unix.EINTR {
			return err
		}
	}
}
