package framework

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"limitd/internal/testutil/testenv"
)

// ReadText returns the contents of a file.
func ReadText(t *testing.T, path string) string {
	t.Helper()
	return testenv.ReadFile(t, path)
}

// ProjectFiles lists the repository's files whose names end in suffix, without dependencies and
// fixtures.
func ProjectFiles(t *testing.T, suffix string) (paths []string) {
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case d.IsDir() && (d.Name() == "node_modules" || d.Name() == "testdata" || path == "../../site" || path != "../.." && d.Name()[0] == '.'):
			return fs.SkipDir
		case strings.HasSuffix(path, suffix):
			paths = append(paths, path)
		}
		return err
	})
	if err != nil || len(paths) == 0 {
		t.Fatalf("no %s files: %v", suffix, err)
	}
	return paths
}

// TempFile writes a file into a new temporary directory, and returns its path.
func TempFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
