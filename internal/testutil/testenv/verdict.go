package testenv

import (
	"strings"
	"testing"
)

// Verdict runs a check without failing t, so that the check can be tested with made-up results.
// It returns "passed", "inconclusive" or "failed". The check must report failures with Errorf.
func Verdict(t testing.TB, check func(testing.TB)) string {
	t.Setenv(RerunsEnv, "1")
	v := &verdict{TB: t, word: "passed"}
	check(v)
	return v.word
}

type verdict struct {
	testing.TB
	word string
}

// Name keeps [Late] from marking the real test.
func (v *verdict) Name() string { return "" }

func (v *verdict) Errorf(string, ...any) { v.word = "failed" }

func (v *verdict) Logf(format string, _ ...any) {
	if strings.HasPrefix(format, LateMark) {
		v.word = "failed"
	}
	if v.word == "passed" && strings.HasPrefix(format, InconclusiveMark) {
		v.word = "inconclusive"
	}
}
