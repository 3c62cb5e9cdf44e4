package cluster

import (
	"flag"
	"os"
	"testing"

	"limitd/internal/testutil/testenv"
)

// Disk faults are injected here; logstore, snapshot and e2e use the real disk.
func TestMain(m *testing.M) {
	testenv.TempInMemory()
	if os.Getenv("RAPID_SEED") == "" {
		flag.Set("rapid.seed", "1") // the command line still overrides it
	}
	os.Exit(m.Run())
}
