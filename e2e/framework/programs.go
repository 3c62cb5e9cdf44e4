package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"limitd/internal/testutil/testenv"
)

// findPython returns a python3 that can import redis, or "". It tries each one in PATH,
// because Debian's package serves only Debian's interpreter.
var findPython = sync.OnceValue(func() string {
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		if path := filepath.Join(dir, "python3"); exec.Command(path, "-c", "import redis").Run() == nil {
			return path
		}
	}
	return ""
})

func needPython(t testing.TB) string {
	t.Helper()
	if findPython() == "" {
		testenv.Missing(t, "needs python3 with the redis module")
	}
	return findPython()
}

// needNode returns Node.js, if the packages of a directory are installed.
func needNode(t *testing.T, dir string) string {
	if _, err := os.Stat("../" + dir + "/node_modules"); err != nil {
		testenv.Missing(t, "needs npm ci --prefix %s", dir)
	}
	return testenv.Program(t, "node")
}

// toolOutput runs a program that must succeed.
func toolOutput(t testing.TB, dir, program string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(testenv.Program(t, program), args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s%s", program, args, err, out, &stderr)
	}
	return string(out)
}

// file writes a file to be run.
func file(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
