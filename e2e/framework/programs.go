package framework

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"limitd/internal/testutil/testenv"
)

// FindPython returns a python3 that can import redis, or "". It tries each one in PATH,
// because Debian's package serves only Debian's interpreter.
var FindPython = sync.OnceValue(func() string {
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		if path := filepath.Join(dir, "python3"); exec.Command(path, "-c", "import redis").Run() == nil {
			return path
		}
	}
	return ""
})

// NeedPython returns a python3 that can import redis, or calls [testenv.Missing].
func NeedPython(t testing.TB) string {
	t.Helper()
	if FindPython() == "" {
		testenv.Missing(t, "needs python3 with the redis module")
	}
	return FindPython()
}

// NeedNodeJS returns the path of Node.js. It calls [testenv.Missing] unless the npm packages of dir, a
// path from the repository's root, are installed.
func NeedNodeJS(t *testing.T, dir string) string {
	if _, err := os.Stat("../../" + dir + "/node_modules"); err != nil {
		testenv.Missing(t, "needs npm ci --prefix %s", dir)
	}
	return testenv.Program(t, "node")
}

// MustRun runs a program in dir and returns its standard output. The program must succeed.
func MustRun(t testing.TB, dir, program string, args ...string) string {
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
