package framework

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"limitd/internal/base/osutil"
)

// DataFiles holds the contents of a stopped node's files, by their paths relative to its data
// directory.
type DataFiles map[string][]byte

// pathsOf are the paths of the files that are there, by those in dir.
func pathsOf(t testing.TB, dir string) map[string]string {
	t.Helper()
	paths := map[string]string{}
	for _, pattern := range []string{BoltLogFile, filepath.Join(WALDir, "*.*"), SnapshotFile, IdentityFile} {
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

// ReadDataFiles reads the log, the snapshot and the identity in a data directory.
func ReadDataFiles(t testing.TB, dir string) DataFiles {
	t.Helper()
	fs := DataFiles{}
	for name, path := range pathsOf(t, dir) {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		fs[name] = b
	}
	return fs
}

// In returns the files that are directly in folder.
func (fs DataFiles) In(folder string) DataFiles {
	some := maps.Clone(fs)
	maps.DeleteFunc(some, func(name string, _ []byte) bool { return filepath.Dir(name) != folder })
	return some
}

// Restore writes the files to the data directory dir, and removes any other log, snapshot or identity
// files.
func (fs DataFiles) Restore(t testing.TB, dir string) {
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

// The files in a data directory. The default log store keeps its segments and the stable store (terms
// and votes) in WALDir. The bolt store keeps both in BoltLogFile.
const (
	WALDir       = "raft.wal"
	BoltLogFile  = "raft.db"
	SnapshotFile = "snapshot.db"
	IdentityFile = "identity"
)
