package keyspace

import (
	"strings"
	"testing"
)

func TestFirstPart(t *testing.T) {
	for name, want := range map[string]string{
		"rate-limit:42": "rate-limit:", "seen_4711:day": "seen_", "seen_471:day": "seen_", "2fa:ann": "2fa:", "sha256:ab": "sha256:", "app2024:a": "app2024:",
		"4711:day": "", "user471100:day": "", "203.0.113.7/login": "", "f81d4fae-7dec-11d0": "", "leaked": "", ":a": ":", "\xff:a": "\xff:", "": "",
	} {
		got := string(firstPart([]byte(name)))
		if got != want {
			t.Errorf("%q begins with %q, want %q", name, got, want)
		}
	}
}

func TestALongTextIsNoPattern(t *testing.T) {
	long := []byte(strings.Repeat("*", maxPattern+1))
	if Matches(long, []byte("k")) || !Matches(long[1:], []byte("k")) || !Matches(long, long) {
		t.Error("only a short text may match as a pattern")
	}
}
