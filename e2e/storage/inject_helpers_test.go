//go:build e2e

package storage

import (
	"path/filepath"
	"strings"
	"testing"

	"limitd/e2e/framework"
	"limitd/e2e/internal/fixture"
	"limitd/internal/testutil/diskfault"
	"limitd/internal/testutil/testenv"
)

// inject is [diskfault.Inject] for a file of a node. The fault ends with the test at the latest.
func inject(t testing.TB, nd *framework.Node, file, fault string) (undo func()) {
	t.Helper()
	testenv.Program(t, "strace")
	undo, err := diskfault.Inject(nd.PID(), filepath.Join(nd.DataDir, file), fault)
	if err != nil && strings.Contains(err.Error(), "Operation not permitted") {
		testenv.Missing(t, "needs permission to trace another process: %v", err)
	}
	testenv.Must(t, err)
	t.Cleanup(undo)
	return undo
}

// stopsItself waits until a node has stopped by itself, and checks that its last
// line says why.
func stopsItself(t testing.TB, nd *framework.Node, words ...string) {
	t.Helper()
	fixture.AwaitExit(t, nd, 3, append(words, "limitd: this node has stopped itself: ")...)
}
