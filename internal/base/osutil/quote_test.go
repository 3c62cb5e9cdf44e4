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

func TestFields(t *testing.T) {
	got := Fields("# Raft\r\nraft_role:leader\r\nraft_leader_addr:127.0.0.1:6381\r\n\r\n# Limiter\r\nallowed:7\r\n")
	if len(got) != 3 || got["raft_role"] != "leader" || got["raft_leader_addr"] != "127.0.0.1:6381" || got["allowed"] != "7" {
		t.Errorf("Fields = %v", got)
	}
}
