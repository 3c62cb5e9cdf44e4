package e2e

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"limitd/internal/base/osutil"
)

// files are the contents of a stopped node's files, by their paths in its directory;
// one that is not there is missing.
type files map[string][]byte

// pathsOf are the paths of the files that are there, by those in dir.
func pathsOf(t testing.TB, dir string) map[string]string {
	t.Helper()
	paths := map[string]string{}
	for _, pattern := range []string{logFile, filepath.Join(walDir, "*.*"), snapshotFile, identity} {
		found, err := osutil.Glob(filepath.Split(filepath.Join(dir, pattern)))
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range found {
			paths[strings.TrimPrefix(path, dir+"/")] = path
		}
	}
	return paths
}

func readFiles(t testing.TB, dir string) files {
	t.Helper()
	fs := files{}
	for name, path := range pathsOf(t, dir) {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		fs[name] = b
	}
	return fs
}

// in are those in a folder.
func (fs files) in(folder string) files {
	some := maps.Clone(fs)
	maps.DeleteFunc(some, func(name string, _ []byte) bool { return filepath.Dir(name) != folder })
	return some
}

// write makes the files what they were.
func (fs files) write(t testing.TB, dir string) {
	t.Helper()
	for name, path := range pathsOf(t, dir) {
		if _, ok := fs[name]; ok {
			continue
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	for name, b := range fs {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// The files of a node. The log and the stable store (terms, votes) lie in raft.wal, meta.db
// and the segments; or, with the other log store, are two buckets of raft.db.
const (
	walDir       = "raft.wal"
	logFile      = "raft.db"
	snapshotFile = "snapshot.db"
	identity     = "identity"
)
