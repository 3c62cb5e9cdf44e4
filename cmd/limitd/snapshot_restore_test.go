package main

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"limitd/internal/testutil/testenv"
)

func TestRestoreFromStandardInput(t *testing.T) {
	backup, dir := testenv.ReadFile(t, goldenState), filepath.Join(t.TempDir(), "data")
	restore := func(input string) error {
		root := newRoot()
		root.SetArgs([]string{"snapshot", "restore", "-", "--data-dir", dir, "--node", "n1"})
		root.SetIn(strings.NewReader(input))
		root.SetOut(io.Discard)
		return root.Execute()
	}
	for _, size := range []int{0, len(backup) / 2, len(backup) - 1} {
		if err := restore(backup[:size]); err == nil || !strings.Contains(err.Error(), "restore standard input") {
			t.Fatalf("the first %d bytes: %v", size, err)
		}
	}
	if err := restore(backup); err != nil { // the failures have left the directory empty
		t.Fatal(err)
	}
	if err := restore(backup); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Errorf("a second restore: %v", err)
	}
}

func TestInspectFromStandardInput(t *testing.T) {
	inspect := func(file, input string) (string, error) {
		var out strings.Builder
		root := newRoot()
		root.SetArgs([]string{"snapshot", "inspect", file})
		root.SetIn(strings.NewReader(input))
		root.SetOut(&out)
		err := root.Execute()
		return out.String(), err
	}
	backup := testenv.ReadFile(t, goldenState)
	want, _ := inspect(goldenState, "")
	got, err := inspect("-", backup)
	if err != nil || got != want {
		t.Errorf("got %q (%v), want %q", got, err, want)
	}
	_, err = inspect("-", backup[:len(backup)-1])
	if err == nil {
		t.Error("a truncated backup passes")
	}
}
