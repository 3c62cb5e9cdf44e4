package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSourceMatchesItsGoldenFile(t *testing.T) {
	const id = "3f9a0c11000102030405060708090a0b"
	dir := t.TempDir()
	if got, err := ReadSource(dir); got != "" || err != nil {
		t.Errorf("without a file: %q, %v", got, err)
	}
	if err := WriteSource(dir, id); err != nil {
		t.Fatal(err)
	}
	written, _ := os.ReadFile(filepath.Join(dir, SourceFile))
	golden, err := os.ReadFile("testdata/source_v1.golden")
	if err != nil || string(written) != string(golden) {
		t.Fatalf("wrote %q, want %q (%v)", written, golden, err)
	}
	if got, err := ReadSource(dir); got != id || err != nil {
		t.Errorf("read %q, %v", got, err)
	}
}

func TestCorruptFilesNameNoSourceAndStillBlock(t *testing.T) {
	for _, content := range []string{"", "\x00\xff", "limitd-source 2\nx\n", string(FormatText(sourceHeader, "no ID"))} {
		dir := t.TempDir()
		for _, name := range []string{SourceFile, supersededFile} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if id, err := ReadSource(dir); id != "" || err == nil || !strings.Contains(err.Error(), dir) {
			t.Errorf("source %q: %q, %v", content, id, err)
		}
		if err := CheckSuperseded(dir); !errors.Is(err, ErrSuperseded) {
			t.Errorf("superseded %q: %v", content, err)
		}
	}
}

func TestNodeIsSupersededEvenIfThatCannotBeRecorded(t *testing.T) {
	if err := Supersede(filepath.Join(t.TempDir(), "missing"), "why"); !errors.Is(err, ErrSuperseded) || !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}
