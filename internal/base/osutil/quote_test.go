package osutil

import "testing"

func TestShellWordsSurviveTheShell(t *testing.T) {
	for in, want := range map[string]string{
		"./bin/limitd": "./bin/limitd", "": "''", "a b": "'a b'", "it's": `'it'\''s'`, "$HOME": "'$HOME'",
	} {
		if got := ShellQuote(in); got != want {
			t.Errorf("ShellQuote(%q) = %s, want %s", in, got, want)
		}
	}
}
