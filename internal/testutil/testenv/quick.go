package testenv

import (
	"os"
	"testing"
)

// QuickEnv is the environment variable with which make test asks for few seeds and small sizes.
// -short would not do, because the race detector's suites pass that too.
const QuickEnv = "LIMITD_TEST_QUICK"

// LargeMark is the reason with which [Large] skips a test.
const LargeMark = "left to make test-full"

// Quick reports whether this is make test.
func Quick() bool { return os.Getenv(QuickEnv) != "" }

// Size chooses a test's size or number of seeds.
func Size[T any](quick, full T) T {
	if Quick() {
		return quick
	}
	return full
}

// Large leaves a test out of make test, because it needs much data or a long scenario.
func Large(t testing.TB) {
	t.Helper()
	if Quick() {
		t.Skip(LargeMark)
	}
}
