package server

import (
	"os"
	"testing"

	"limitd/internal/testutil/testenv"
)

func TestMain(m *testing.M) {
	testenv.TempInMemory()
	os.Exit(m.Run())
}
