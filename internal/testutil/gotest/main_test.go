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
		final  bool
	}{
		{"noisy noisy,stopped good", 2, true, false},
		{"noisy noisy noisy good", 2, false, false},
		{"noisy,wrong good", 0, false, true},
		{"noisy wrong good", 1, false, true},
		{"noisy absent", 1, false, false},
		{"late good", 0, false, false},
		{"noisy,late,stopped good", 0, false, false},
		{"late,wrong good", 0, false, true},
		{"late,miscount good", 0, false, true},
		{"missing good", 0, false, false},
		{"missing,miscount good", 0, false, true},
		{"missing,wrong good", 0, false, true},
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
		if strings.Contains(out.String(), "\nFINAL: ") != c.final {
			t.Errorf("%+v:\n%s", c, &out)
		}
		if strings.HasPrefix(c.runs, "late") && !strings.Contains(out.String(), "--- FAIL: TestScript/a_(case)") {
			t.Errorf("%+v: the late test is not shown:\n%s", c, &out)
		}
	}
}
