package diskfault

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"limitd/internal/testutil/testenv"
)

// FillSmall writes a file that leaves so many bytes free in a directory from [Small], and returns its path.
func FillSmall(t testing.TB, dir string, leave int64) string {
	t.Helper()
	var fs unix.Statfs_t
	testenv.Must(t, unix.Statfs(dir, &fs))
	path := filepath.Join(dir, "filler")
	testenv.Must(t, os.WriteFile(path, make([]byte, int64(fs.Bavail)*int64(fs.Bsize)-leave), 0o600))
	return path
}
