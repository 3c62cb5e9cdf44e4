package cluster

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// These tests run with short Raft timeouts, so a sync that waits for another package's
// writes looks like a failed node. Keep their files in memory if there is room. Disk
// faults are injected here; logstore, snapshot and e2e use the real disk.
func TestMain(m *testing.M) {
	const memory, room = "/dev/shm", 4 << 30
	var fs unix.Statfs_t
	if unix.Statfs(memory, &fs) == nil && int64(fs.Bavail)*fs.Bsize > room && unix.Access(memory, unix.W_OK) == nil {
		os.Setenv("TMPDIR", memory)
	}
	os.Exit(m.Run())
}
