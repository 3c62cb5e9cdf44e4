//go:build e2e

package frontend

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"limitd/e2e/framework"
)

func TestPoliciesInSeveralFiles(t *testing.T) {
	t.Parallel()
	nd, dir := framework.StartCluster(t, 1).Nodes[0], t.TempDir()
	write := func(name, text string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		os.MkdirAll(filepath.Dir(path), 0o700) // WriteFile reports a failure
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	policy := func(name, limit string) string {
		return fmt.Sprintf("[[policy.%s.rule]]\nname = 'r'\nby = 'user'\nlimits = '%s'\n", name, limit)
	}
	command := func(args ...string) []string { return append([]string{"policy", "--addr", nd.Addr}, args...) }
	expect := func(exit int, want string, args ...string) {
		t.Helper()
		stdout, stderr, code := framework.RunCLI(t, command(args...)...)
		got := strings.Join(strings.Fields(strings.ReplaceAll(stdout+stderr, dir+"/", "")), " ")
		if code != exit || !strings.Contains(got, want) {
			t.Errorf("%v: exit %d: %.500s\nwant %d: %s", args, code, got, exit, want)
		}
	}

	all := filepath.Dir(write("all/a.toml", policy("a", "1/1h")))
	write("all/b.TOML", policy("b", "2/1h"))
	write("all/.draft.toml", "[")
	write("all/README.md", "[")
	newB := write("b.toml", policy("b", "3/1h"))
	expect(0, "no policies", "list")
	expect(0, "version 1 is in force", "apply", "--merge", all, "--message", "First; für alle")
	expect(0, "version 1 is in force", "apply", all)
	expect(0, `- policy.b.rule.r.limits = "2/1h" + policy.b.rule.r.limits = "3/1h"`, "diff", "--merge", newB)
	expect(0, "version 2 is in force", "apply", "--merge", newB)
	expect(0, "version 2 is in force", "apply", "--merge", newB, "--if-version", "2")
	expect(0, "policy rules attributes a [r] [user] b [r] [user]", "list")
	expect(0, `+ policy.b.rule.r.limits = "3/1h"`, "diff", "--from", "1")
	expect(0, `+ policy.b.rule.r.limits = "2/1h"`, "diff", "--from", "2", "--to", "1")
	expect(0, "rollback_of message 2 ", "history")
	expect(0, " 0 First; für alle", "history")
	expect(0, `"rollback_of": 0 }, {`, "history", "--json")
	expect(0, "OK", "override", "a", "r", "user=ann", "--limit", "9/1h", "--ttl", "7d")
	expect(0, "expires_in policy user note r user=ann [9/1h] 7 d a default -", "overrides", "a")
	expect(0, `"expires_in_ms": 604`, "overrides", "a", "--json")

	bad, large := write("bad.toml", "\n"+policy("c", "often")), write("large.toml", strings.Repeat("#\n", 1<<20))
	for i := range 1001 {
		write(fmt.Sprintf("many/%d.toml", i), "")
	}
	expect(2, "bad.toml:5: policy.c.rule[0].limits", "apply", all, bad)
	expect(2, "bad.toml:5: policy.c.rule[0].limits", "apply", "--merge", bad)
	expect(2, `"file": "bad.toml", "line": 5`, "check", "--json", all, bad)
	expect(2, "b.toml:1: policy.b: is already defined at all/b.TOML:1", "apply", all, newB)
	expect(2, "cannot read absent.toml", "apply", all, dir+"/absent.toml")
	expect(2, "has no .toml file", "apply", t.TempDir())
	expect(2, "more than 1000 files", "apply", dir+"/many")
	expect(2, "with large.toml, the files have more than", "apply", all, large)
	expect(2, "one line", "apply", all, "-m", "two\nlines")
	expect(2, "version is 2, not 1", "apply", "--merge", all, "--if-version", "1")
	expect(2, "no policy version", "diff", "--from", "9")
	expect(2, "give files, or --from", "diff", "--to", "1")

	for _, answer := range []string{"\n", "no\n", "\x04"} {
		term := openTerminal(t, framework.Binary, command("apply", newB)...)
		term.await("removes the policies [a]")
		term.typeIn(answer)
		term.await("nothing was changed")
	}
	term := openTerminal(t, framework.Binary, command("apply", newB)...)
	term.await("removes the policies [a]")
	expect(0, "version 3 is in force", "apply", "--merge", write("c.toml", policy("c", "1/1h")))
	term.typeIn("y\n")
	term.await("removes the policies [a c]") // the first answer did not cover c
	term.typeIn("y\n")
	term.await("version 4 is in force")
	openTerminal(t, framework.Binary, command("rollback", "3")...).await("version 5 is in force")
	openTerminal(t, framework.Binary, command("rollback", "4")...).await("removes the policies [a c]")
	openTerminal(t, framework.Binary, command("apply", all, "--yes")...).await("version 6 is in force")
	expect(0, "version 7 is in force limitd: warning: this removed the policies [a]", "apply", newB)

	var teams sync.WaitGroup
	for _, name := range []string{"p", "q", "r", "s"} {
		file := write(name+".toml", policy(name, "1/1h"))
		teams.Go(func() { expect(0, "is in force", "apply", "--merge", file) })
	}
	teams.Wait()
	nd.Client.Expect("[b p q r s]", "RL.POLICY LIST")
}
