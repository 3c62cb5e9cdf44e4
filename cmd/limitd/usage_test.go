package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"limitd/internal/testutil/clitest"
)

func TestEveryFlagNamesItsType(t *testing.T) {
	var walk func(*cobra.Command)
	walk = func(c *cobra.Command) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if strings.HasPrefix(f.Value.Type(), "string") {
				return
			}
			args := append(strings.Fields(c.CommandPath())[1:], "--"+f.Name+"=x")
			want := regexp.MustCompile(`^limitd: invalid value "x" for --` + f.Name + `: expected [\w ,]+\n$`)
			if _, got, code := runVerb(t, args...); code != exitError || !want.MatchString(got) {
				t.Errorf("%v: code %d, %s", args, code, got)
			}
		})
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(newRoot())
}

func TestErrorsAreNotRawLibraryErrors(t *testing.T) {
	t.Chdir(t.TempDir())
	closed := clitest.FreeAddress(t)
	for args, want := range map[string]string{
		"explain":                          "wrong number of arguments; usage: limitd explain LIMIT [LIMIT ...] [flags]",
		"take --cost 99999999999999999999": `invalid value "99999999999999999999" for --cost: out of range`,
		"cluster status --addr " + closed:  "cannot connect to " + closed + ": connection refused",
		"cluster status --addr 25381":      "cannot connect to 25381: missing port in address",
		"config check .":                   "cannot read configuration .: is a directory",
		"snapshot inspect x":               "x: no such file or directory",
		"simulate 1/1s --trace x":          "--trace x: no such file or directory",
		"serve --requirepass-file x":       "--requirepass-file: x: no such file or directory",
	} {
		if _, got, code := runVerb(t, strings.Fields(args)...); code != exitError || got != "limitd: "+want+"\n" {
			t.Errorf("%s: code %d, %q; want %q", args, code, got, want)
		}
	}
}
