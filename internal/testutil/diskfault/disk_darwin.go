package diskfault

import (
	"testing"

	"limitd/internal/testutil/testenv"
)

// Small ends the test, because macOS has no tmpfs.
func Small(t testing.TB, _ int) string {
	t.Helper()
	testenv.Linux(t, "tmpfs")
	return ""
}
