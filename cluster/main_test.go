package cluster

import (
	"os"
	"testing"

	"limitd/internal/testutil/testenv"
)

// Disk faults are injected here; logstore, snapshot and e2e use the real disk.
func TestMain(m *testing.M) {
	testenv.TempInMemory()
	os.Exit(m.Run())
}
