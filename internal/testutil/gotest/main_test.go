package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyNoisyTestsRunAgain(t *testing.T) {
	for _, c := range []struct {
		runs   string
		reruns int
		passes bool
	}{
		{"noisy noisy,stopped good", 2, true},
		{"noisy noisy noisy good", 2, false},
		{"noisy,wrong good", 0, false},
		{"noisy wrong good", 1, false},
		{"noisy absent", 1, false},
	} {
		script := filepath.Join(t.TempDir(), "script")
		if err := os.WriteFile(script, []byte(c.runs), 0o600); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		err := run(&out, []string{"-vet=off", "./testdata/noisy", "-script", script})
		if (err == nil) != c.passes || strings.Count(out.String(), "RERUN: ") != c.reruns || strings.Contains(out.String(), "SKIPPED") {
			t.Errorf("%+v: %v\n%s", c, err, &out)
		}
	}
}
