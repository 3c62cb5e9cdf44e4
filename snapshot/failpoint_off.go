//go:build !failpoint

package snapshot

// Failpoint marks a place where a crash must do no harm. It does nothing in this build. With the
// build tag failpoint, it kills the process if the environment variable LIMITD_FAILPOINT names it.
func Failpoint(string) {}
