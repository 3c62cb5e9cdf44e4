package defect

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPatch(t *testing.T) {
	const (
		source = "one\n\ttwo\nthree\n\none\n"
		header = "Defect: d\nBreaks: P1\nDetector: ./p TestP\nFailure: f\n"
		file   = "\n--- a/p.go\n+++ b/p.go\n"
	)
	for name, c := range map[string]struct{ patch, want, err string }{
		"other line numbers": {patch: header + "\ndiff --git a/p.go b/p.go\nindex 1..2 100644" + file + "@@ -70 +70 @@\n-three\n+3\n", want: "one\n\ttwo\n3\n\none\n"},
		"other indentation":  {patch: header + file + "@@\n-two\n", want: "one\nthree\n\none\n"},
		"two hunks":          {patch: header + file + "@@\n-one\n two\n@@\n\n one\n+more\n", want: "two\nthree\n\none\nmore\n"},
		"no match":           {patch: header + file + "@@\n-thr\n", err: "0 times"},
		"ambiguous":          {patch: header + file + "@@\n-one\n", err: "2 times"},
		"no context":         {patch: header + file + "@@\n+more\n", err: "want once"},
		"no change":          {patch: header + file + "@@\n three\n", err: "changes nothing"},
		"no hunk":            {patch: header + file, err: "no hunk"},
		"unmarked line":      {patch: header + file + "@@\n-three\n\ttwo\n", err: "must begin"},
		"no detector":        {patch: "Defect: d\nBreaks: P1\nFailure: f\n" + file + "@@\n-three\n", err: "lacks the field Detector"},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "p.go")
			if err := os.WriteFile(path, []byte(source), 0o600); err != nil {
				t.Fatal(err)
			}
			d := Defect{root: filepath.Dir(path)}
			var files map[string]string
			err := d.parse(c.patch)
			if err == nil {
				files, err = d.Apply()
			}
			if files[path] != c.want || (err != nil && !strings.Contains(err.Error(), c.err)) {
				t.Errorf("got %q and the error %v, want %q and %q", files[path], err, c.want, c.err)
			}
		})
	}
}
