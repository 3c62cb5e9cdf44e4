package main

import (
	"strings"
	"testing"

	"limitd/internal/cli/cmdutil"
)

func TestRepeatedFlags(t *testing.T) {
	for line, refused := range map[string]string{
		"holds cancel --id a --id b":                               "--id",
		"credit revoke --id a --id=b":                              "--id",
		"usage --state blocked --state exhausted":                  "--state",
		"usage --period current --period previous":                 "--period",
		"simulate --trace a.log --trace b.log":                     "--trace",
		"explain --policy a.toml --policy b.toml":                  "--policy",
		"import redis --db 1 --db 2":                               "--db",
		"backup --keep 1 --keep 2":                                 "",
		"dev --policy a --policy b":                                "",
		"import redis --db 1 --db 1 --match a --match b":           "",
		"usage --format csv --format jsonl --addr a --addr b":      "",
		"cluster wait --timeout 1s --timeout 2s --user a --user b": "",
		"import redis --replace --replace=false":                   "",
		"serve --trace a --trace b":                                "",
		"proxy --listen a --listen b":                              "",
	} {
		cmd, args, err := newRoot().Find(strings.Fields(line))
		if err != nil {
			t.Fatal(err)
		}
		var got, want string
		if err := cmd.ParseFlags(args); err != nil {
			got = cmdutil.FlagError(cmd, err).Error()
		}
		if refused != "" {
			want = refused + " takes one value, but was given several; run the command once for each"
		}
		if got != want {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
}

func TestServeCollectsItsLists(t *testing.T) {
	for _, name := range []string{"peers", "discover", "zones"} {
		cmd, flag := newServe(), "--"+name
		err := cmd.ParseFlags([]string{flag, "dropped", flag, "", flag, "a,b", flag, "b,c"})
		if got := cmd.Flag(name).Value.String(); err != nil || got != "a,b,c" {
			t.Errorf("%s: %q, %v", flag, got, err)
		}
	}
}
