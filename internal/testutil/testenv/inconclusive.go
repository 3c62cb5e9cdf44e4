package testenv

import (
	"fmt"
	"os"
	"testing"
)

const (
	// InconclusiveMark starts the log line that makes internal/testutil/gotest run a test again.
	InconclusiveMark = "INCONCLUSIVE: "
	// RerunsEnv is the environment variable by which that program says that it reads the log.
	RerunsEnv = "LIMITD_TEST_RERUNS"
	// MaxRuns is how often an inconclusive test runs in all.
	MaxRuns = 3
)

// Inconclusive reports a check that failed, but perhaps only because the machine stalled. The test goes
// on. Unless it fails for another reason, internal/testutil/gotest runs it again, up to three times in all.
// Under plain go test, which repeats nothing, the test fails.
func Inconclusive(t testing.TB, format string, args ...any) {
	t.Helper()
	report := t.Logf
	if os.Getenv(RerunsEnv) == "" {
		report = t.Errorf
	}
	report(InconclusiveMark+"%s", fmt.Sprintf(format, args...))
}
