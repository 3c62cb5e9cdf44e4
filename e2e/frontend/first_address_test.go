//go:build e2e

package frontend

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/internal/testutil/testenv"
)

// TestSubcommandsPassANodeThatIsCutOff runs every subcommand that has --addr while the first
// address leads to a node that answers clients, but cannot reach the other nodes.
func TestSubcommandsPassANodeThatIsCutOff(t *testing.T) {
	l, a, b, c := netns.ThreeHosts(t)
	testenv.Program(t, "redis-server")
	d := l.Add("d.test")
	const flags = "--peer-insecure --peers a.test,b.test,c.test"
	for _, h := range []*netns.Host{a, b, c} {
		h.Serve(flags)
	}
	const list = " --addr a.test,b.test,c.test"
	l.Hub.AwaitCLI("cluster wait a b c"+list, "caught up")
	d.Serve(flags + " --advertise d.test --non-voter")
	l.Hub.AwaitCLI("cluster nodes"+list, `\nd .* nonvoter .* ok\n`)
	for _, h := range []*netns.Host{b, c, d} {
		a.Shell("ip route add blackhole $1", h.IP)
	}
	l.Hub.AwaitCLI("health"+list, "not ready") // it is about the first node
	l.Hub.AwaitCLI("cluster wait --timeout 1s --addr b.test", `: a: it is not ready\n`)

	const document = `[[policy.api.rule]]
name = "quota"
by = "u"
limits = "fixed:100/month"
keep = "90d"

[[policy.jobs.rule]]
name = "running"
limits = "concurrent:2"
`
	l.Hub.WriteFile("one.toml", document)
	l.Hub.WriteFile("two.toml", strings.Replace(document, "100", "200", 1))
	if err := os.Mkdir(filepath.Join(l.Hub.Dir, "backups"), 0o700); err != nil {
		t.Fatal(err)
	}
	l.Hub.Start(nil, "redis-server", "--bind", "127.0.0.1", "--port", "6379", "--save", "").AwaitLog("Ready to accept")
	l.Hub.Shell("redis-cli -h 127.0.0.1 -p 6379 SET imported 1")

	ran := "health\n"
	var found string // by the group in an earlier pattern
	for _, step := range []struct {
		line, want string
		fails      bool
	}{
		{line: "policy apply one.toml", want: "version 1 is in force"},
		{line: "policy diff two.toml", want: "200"},
		{line: "policy apply two.toml", want: "version 2 is in force"},
		{line: "policy get", want: "fixed:200"},
		{line: "policy list", want: "quota"},
		{line: "policy history", want: `\n2 `},
		{line: "policy rollback 1", want: "version 3"},
		{line: "policy override api quota u=bob --limit fixed:7/month --ttl 1h"},
		{line: "policy overrides", want: "bob"},
		{line: "check api u=ann --cost 10 --json", want: `"remaining": 90`},
		{line: "check jobs --hold job", want: "allowed"},
		{line: "holds list jobs running --json", want: `"id": "(\S+)"`},
		{line: "holds cancel jobs running --id FOUND"},
		{line: "adjust api quota u=ann --units -1 --id ticket"},
		{line: "usage api", want: "ann"},
		{line: "credit add api quota u=ann --units 5 --id gift"},
		{line: "credit list api quota u=ann", want: "gift"},
		{line: "credit revoke api quota u=ann --id gift"},
		{line: "policy reset api u=ann"},
		{line: "ban add api u=eve --for 1h"},
		{line: "ban list", want: "eve"},
		{line: "ban remove api u=eve"},
		{line: "events", want: "eve"},
		{line: "top --once", want: "api"},
		{line: "keys absent", want: "No key matches"},
		{line: "purge api u=ann --yes", want: "removed"},
		{line: "take k 5/1d --json", want: `"remaining": 4`},
		{line: "throttle t 4 1 86400 --json", want: `"remaining": 4`},
		{line: "import redis redis://127.0.0.1:6379 --match imported", want: "1"},
		{line: "snapshot save", want: `^` + regexp.QuoteMeta(b.Dir) + `\S+\n$`},
		{line: "snapshot save --output current.snapshot", want: `^current.snapshot\n$`},
		{line: "mirror status redis://127.0.0.1:6379", want: `limitd:\n  no proxy mirrors`, fails: true},
		{line: "mirror switch redis://127.0.0.1:6379 redis", want: `--mirror\nredis answers`},
		{line: "shard enable", want: "the cluster has policies", fails: true},
		{line: "shard disable", want: "nothing was changed"},
		{line: "shard list", want: "not sharded", fails: true},
		{line: "shard split --to d.test", want: "not sharded", fails: true},
		{line: "shard repair", want: "not sharded", fails: true},
		{line: "snapshot confirm current.snapshot", want: "confirmed"},
		{line: "backup --dir backups --keep 1", want: `backups/limitd-`},
		{line: "cluster init", want: "a cluster already exists"},
		{line: "cluster recover", want: "has a leader, so no recovery is needed", fails: true},
		{line: "cluster status", want: `(?m)^ready +1$`},
		{line: "cluster nodes", want: `(?s) leader .*Quorum: yes`},
		{line: "cluster wait --timeout 3s", want: `: a: it is not ready\n$`, fails: true},
		{line: "cluster calendar 1h", want: "3600000"},
		{line: "cluster transfer", want: "transferred"},
		{line: "cluster join d d.test:7380", want: "member"},
		{line: "cluster promote d", want: "is now a voter"},
		{line: "cluster demote d", want: "is now a non-voter"},
		{line: "cluster remove d", want: "was removed"},
	} {
		out, err := l.Hub.CLI(strings.Replace(step.line, "FOUND", found, 1) + list)
		match := regexp.MustCompile(step.want).FindStringSubmatch(out)
		if (err != nil) != step.fails || match == nil {
			t.Errorf("limitd %s: %v, and it printed %q; want %s", step.line, err, out, step.want)
		}
		if len(match) > 1 {
			found = match[1]
		}
		ran += step.line + "\n"
	}
	if !strings.Contains(framework.ReadText(t, filepath.Join(l.Hub.Dir, "current.snapshot")), "imported") {
		t.Error("the backup lacks a key that was written after the cut")
	}
	out, err := l.Hub.CLI("snapshot save --output stale.snapshot --addr a.test")
	if err != nil || !regexp.MustCompile(`warning: a.test:6380 has no leader, so the backup may lack `).MatchString(out) {
		t.Errorf("a backup of the node that is cut off: %v: %s", err, out)
	}

	// These take one address, or inherit the flag and call no node.
	ran += "proxy\n" // it chooses among the nodes itself, which e2e/clients tests
	ran += "cluster leave\nmirror reload-scripts\npolicy check\npolicy import\npolicy schema\nsnapshot inspect\nsnapshot restore\n"
	for _, name := range subcommandsWithAddr(t) {
		if !regexp.MustCompile(`(?m)^` + name + `\b`).MatchString(ran) {
			t.Errorf("limitd %s is not in the table", name)
		}
	}
}

// subcommandsWithAddr reads the help pages below a command.
func subcommandsWithAddr(t *testing.T, command ...string) (names []string) {
	help, _, _ := framework.RunCLI(t, append([]string{"help"}, command...)...)
	_, list, isGroup := strings.Cut(help, " [command]\n")
	if !isGroup && strings.Contains(help, "--addr ADDRESSES") {
		return []string{strings.Join(command, " ")}
	}
	for _, match := range regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) +[A-Z]`).FindAllStringSubmatch(list, -1) {
		names = append(names, subcommandsWithAddr(t, append(command, match[1])...)...)
	}
	if len(command) == 0 && len(names) == 0 {
		t.Fatal("the help names no subcommand with --addr")
	}
	return names
}
