package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// The driver is built as a user would build it: in a module of its own, outside the checkout.
func TestSDKGo(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	checkout, _ := filepath.Abs("..")
	if err := os.CopyFS(dir, os.DirFS("sdk/go")); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"mod", "init", "driver"}, {"mod", "edit", "-replace", "limitd=" + checkout}, {"mod", "tidy"}, {"build"}} {
		cmd := exec.Command("go", args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %v: %v\n%s", args, err, out)
		}
	}
	sums, err := os.ReadFile(filepath.Join(dir, "go.sum"))
	if server := regexp.MustCompile(`\S*(raft|lua|bbolt|redcon)\S*`).FindAll(sums, -1); err != nil || server != nil {
		t.Errorf("go mod tidy fetched the server's dependencies: %s %v", server, err)
	}
	runScenarios(t, dir, filepath.Join(dir, "driver"))
}
