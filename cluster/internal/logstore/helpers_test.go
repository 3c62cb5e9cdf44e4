package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"limitd/internal/testutil/testenv"
)

type stoppedClock struct{}

func (stoppedClock) Boot() int64 { return 0 }

// brokenBolt is a backend that fails as told.
type brokenBolt struct {
	Backend
	deletes int   // 1: only the first truncation succeeds
	fail    error // of every other write
}

func (b *brokenBolt) StoreLogs(logs []*raft.Log) error {
	if b.fail != nil {
		return b.fail
	}
	return b.Backend.StoreLogs(logs)
}

func (b *brokenBolt) SetValues(v Values) error {
	if b.fail != nil {
		return b.fail
	}
	return b.Backend.SetValues(v)
}

func (b *brokenBolt) DeleteRange(lo, hi uint64) error {
	if b.deletes == 1 {
		b.deletes = -1
	} else if b.deletes < 0 {
		return errors.New("interrupted")
	}
	return b.Backend.DeleteRange(lo, hi)
}

// dirContents reads all files of a data directory.
func dirContents(t testing.TB, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		files[strings.TrimPrefix(path, dir+"/")] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// smallDisk mounts a file system of size bytes. That needs root.
func smallDisk(t testing.TB, size int) string {
	t.Helper()
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", size)); err != nil {
		testenv.Missing(t, "needs root to mount a file system: %v", err)
	}
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	return dir
}

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}
