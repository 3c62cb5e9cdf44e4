package testenv

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
)

const (
	// LateMark starts the log line by which [Late] makes internal/testutil/gotest fail.
	LateMark = "LATE: "
	// FinalMark starts a line about a failure that no later run on the same commit can make up for.
	FinalMark = "FINAL: "
)

// lateTests has the name of each test that was late, and those of its parents.
var lateTests sync.Map

// Late reports a timed check that has failed. The test goes on. Under internal/testutil/gotest, Late only
// logs, and that program fails the test. It can then tell whether the test has also found a wrong result.
func Late(t testing.TB, format string, args ...any) {
	t.Helper()
	report := t.Logf
	if os.Getenv(RerunsEnv) == "" {
		report = t.Errorf
	}
	report(LateMark+"%s", fmt.Sprintf(format, args...))
	for name := t.Name(); name != ""; name = name[:max(0, strings.LastIndex(name, "/"))] {
		lateTests.Store(name, true)
	}
}

// Failed is t.Failed, and also true after [Late].
func Failed(t testing.TB) bool {
	_, late := lateTests.Load(t.Name())
	return late || t.Failed()
}
