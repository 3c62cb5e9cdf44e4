package testenv

import (
	"os"

	"golang.org/x/sys/unix"
)

// TempInMemory puts temporary files in memory if there is room. With short Raft timeouts, a
// sync that waits for another package's writes would look like a failed node.
func TempInMemory() {
	const memory, room = "/dev/shm", 4 << 30
	var fs unix.Statfs_t
	if unix.Statfs(memory, &fs) == nil && int64(fs.Bavail)*int64(fs.Bsize) > room && unix.Access(memory, unix.W_OK) == nil {
		os.Setenv("TMPDIR", memory)
	}
}
