// Package testenv handles tests that need more than Go: another program, a library,
// Git history or root. They skip with a message when it is missing, unless the
// environment variable LIMITD_TEST_REQUIRE_ALL is set, as it is in .ci/run. It also has the
// smallest helpers that many tests share.
package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"
)

const requireAll = "LIMITD_TEST_REQUIRE_ALL"

// MissingMark ends the message with which [Missing] fails a test.
const MissingMark = "(" + requireAll + " is set)"

// Required reports whether a missing prerequisite is a failure.
func Required() bool { return os.Getenv(requireAll) != "" }

// Missing ends a test whose prerequisite is missing. It skips the test, or fails it if [Required].
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	reason := fmt.Sprintf(format, args...)
	if t.Failed() { // the mark would excuse the earlier failure
		t.Fatalf("%s", reason)
	} else if Required() {
		t.Fatalf("%s %s", reason, MissingMark)
	} else {
		t.Skipf("NOT TESTED: %s", reason)
	}
}

// Program returns the path of a program, or calls [Missing].
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, "needs %s in PATH", name)
	}
	return path
}

// Linux calls [Missing] on another system. feature is what the test needs, such as /proc.
func Linux(t testing.TB, feature string) {
	t.Helper()
	if runtime.GOOS != "linux" {
		Missing(t, "needs Linux for %s", feature)
	}
}
