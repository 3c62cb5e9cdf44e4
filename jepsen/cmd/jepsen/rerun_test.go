package main

import (
	"os"
	"strings"
	"testing"

	"limitd/jepsen/check"
	"limitd/jepsen/history"
)

func TestOnlyANoisyRunIsRepeated(t *testing.T) {
	noise := check.Result{Name: "availability", Status: check.Unknown, Noise: "a stall"}
	runs := map[string]struct {
		code   int
		checks []check.Result
	}{
		"valid":         {valid, []check.Result{{Status: check.Valid}}},
		"noisy":         {unknown, []check.Result{{Status: check.Valid}, noise}},
		"noisy+invalid": {invalid, []check.Result{noise, {Status: check.Invalid}}},
		"noisy+unknown": {unknown, []check.Result{noise, {Status: check.Unknown}}},
		"unfinished":    {unknown, nil},
	}
	const rerun = "RERUN: jepsen p: availability: a stall\n"
	for sequence, want := range map[string]struct {
		code   int
		output string
	}{
		"valid":               {valid, ""},
		"noisy noisy valid":   {valid, rerun + rerun},
		"noisy noisy noisy":   {unknown, rerun + rerun + "INCONCLUSIVE: jepsen p: 3 runs were too noisy; the last: availability: a stall\n"},
		"noisy noisy+invalid": {invalid, rerun},
		"noisy+unknown":       {unknown, ""},
		"noisy unfinished":    {unknown, rerun},
	} {
		t.Run(sequence, func(t *testing.T) {
			dir, left := t.TempDir(), strings.Fields(sequence)
			var out strings.Builder
			code, err := repeatWhileNoisy(&out, dir, "p", func() (int, error) {
				if len(left) == 0 {
					t.Fatal("one run too many")
				}
				r := runs[left[0]]
				left = left[1:]
				if err := os.MkdirAll(dir, 0o755); err != nil || r.checks == nil {
					return r.code, err
				}
				return r.code, history.WriteJSON(dir, history.VerdictFile, check.Verdict{Checks: r.checks})
			})
			if err != nil || code != want.code || out.String() != want.output {
				t.Errorf("code %d, output %q, error %v; want %+v", code, &out, err, want)
			}
		})
	}
}
