package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"limitd/internal/testutil/testenv"
)

// installWheel builds the wheel and installs it in a new directory, where the programs that run there import it.
func installWheel(t *testing.T, python string) string {
	dir, dist := t.TempDir(), t.TempDir()
	toolOutput(t, "..", "make", "dist-python", "DIST="+dist, "PYTHON="+python)
	wheels, _ := filepath.Glob(filepath.Join(dist, "*.whl"))
	if len(wheels) != 1 {
		t.Fatalf("make dist-python wrote %q", wheels)
	}
	toolOutput(t, dir, python, "-m", "pip", "install", "--no-index", "--no-deps", "--target", dir, wheels[0])
	if err := os.CopyFS(dir, os.DirFS("sdk/python")); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestSDKPython(t *testing.T) {
	t.Parallel()
	python := testenv.Program(t, "python3-sdk")
	dir := installWheel(t, python)
	for _, mode := range []string{"sync", "asyncio"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			runScenarios(t, dir, python, "driver.py", mode)
		})
	}
}
