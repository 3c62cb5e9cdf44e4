package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tidwall/redcon"

	"limitd/internal/testutil/clitest"
	"limitd/internal/testutil/testenv"
)

func runLine(t *testing.T, line string) (string, int) {
	var out bytes.Buffer
	code := run(t.Context(), strings.Fields(line), &out, &out)
	return out.String(), code
}

// scriptedNode answers connection commands itself and passes the last argument of others to reply.
func scriptedNode(t *testing.T, reply func(c net.Conn, last string)) string {
	return clitest.NodeWithStatus(t, "*2\r\n+ready\r\n:1", reply)
}

func replying(t *testing.T, reply string) string {
	return scriptedNode(t, func(c net.Conn, _ string) { io.WriteString(c, reply+"\r\n") })
}

func TestNextAddressIsTriedOnlyIfNothingRan(t *testing.T) {
	good := replying(t, "*5\r\n:0\r\n:1\r\n:0\r\n:-1\r\n:1")
	for first, want := range map[string]int{
		clitest.FreeAddress(t):                                    exitOK,
		replying(t, "-CLUSTERDOWN no"):                            exitOK,
		replying(t, "-INDOUBT maybe"):                             exitError,
		scriptedNode(t, func(c net.Conn, _ string) { c.Close() }): exitError,
	} {
		t.Setenv("LIMITD_ADDR", first+", redis://"+good)
		if out, code := runLine(t, "throttle k 0 1 1"); code != want {
			t.Errorf("exit %d, want %d: %s", code, want, out)
		}
	}
}

func TestSaveChoosesTheMostCurrentNode(t *testing.T) {
	node := func(path, status string) string {
		return clitest.NodeWithStatus(t, status, func(c net.Conn, _ string) { io.WriteString(c, "+"+path+"\r\n") })
	}
	const status = "*6\r\n+applied_index\r\n:%d\r\n+ready\r\n:%d\r\n+lag_ms\r\n:%d"
	var (
		ready     = node("ready", fmt.Sprintf(status, 5, 1, 0))
		ahead     = node("ahead", fmt.Sprintf(status, 9, 0, 61_500))
		restarted = node("restarted", fmt.Sprintf(status, 7, 0, -1))
		silent    = node("silent", "-NOPERM no")
		dead      = clitest.FreeAddress(t)
	)
	for _, c := range []struct {
		addresses []string
		want      string
	}{
		{[]string{ahead, dead, ready}, `^ready\n$`},
		{[]string{ahead, silent}, `^silent\n$`},
		{[]string{restarted, ahead, dead}, ahead + ` has no leader.* the last 1m2s\nahead\n$`},
		{[]string{ahead, restarted}, `\nahead\n$`},
		{[]string{restarted}, `every write since the cluster_time .*\nrestarted\n$`},
	} {
		out, code := runLine(t, "snapshot save --addr "+strings.Join(c.addresses, ","))
		if code != exitOK || !regexp.MustCompile(c.want).MatchString(out) {
			t.Errorf("exit %d: %q, want %s", code, out, c.want)
		}
	}
}

func TestPasswordsAreNotPrinted(t *testing.T) {
	t.Setenv("LIMITD_PASSWORD", "s3cret")
	host := replying(t, "+OK")
	for _, line := range []string{
		"cluster leave --addr redis://u:s3cret@HOST", "cluster leave --json --addr redis://s3cret@HOST", "take --help",
		"cluster status --addr u:s3cret@HOST", "cluster status --addr http://u:s3cret@HOST", "cluster status --addr redis://u:s3cret%@HOST",
		"cluster status --addr redis://u:a,s3cret,b@HOST", "cluster status --addr redis://HOST?password=s3cret", "cluster status --addr HOST,password=s3cret",
		"cluster status redis://u:s3cret@HOST", "cluster status -as3cret", "serve --listen HOST --join redis://u:s3cret@HOST",
	} {
		if out, _ := runLine(t, strings.ReplaceAll(line, "HOST", host)); out == "" || strings.Contains(out, "s3cret") {
			t.Errorf("%s printed %q", line, out)
		}
	}
}

func TestDownloadReplacesTheFileOnlyIfVerified(t *testing.T) {
	good, dir := testenv.ReadFile(t, "../../snapshot/testdata/stream-v1.bin"), t.TempDir()
	file, damaged := filepath.Join(dir, "backup"), []byte(good)
	damaged[len(good)/2] ^= 1
	for i, rest := range []string{good, string(damaged), good[:len(good)-1], ""} {
		node := scriptedNode(t, func(c net.Conn, last string) {
			if last == "OPEN" {
				c.Write(redcon.AppendInt(nil, int64(len(good))))
				return
			}
			n := min(len(rest), len(good)/3)
			c.Write(redcon.AppendBulkString(nil, rest[:n]))
			rest = rest[n:]
		})
		out, code := runLine(t, "snapshot save --addr "+node+" --output "+file)
		if files, _ := os.ReadDir(dir); (code == exitOK) != (i == 0) || testenv.ReadFile(t, file) != good || len(files) != 1 {
			t.Errorf("case %d: exit %d, files %v: %s", i, code, files, out)
		}
	}
}

func TestVersionFlagAndJSONErrors(t *testing.T) {
	if out, code := runLine(t, "--version"); code != exitOK || out != versionLine() {
		t.Errorf("exit %d: %s", code, out)
	}
	if out, code := runLine(t, "serve --log-format json --log-level loud"); code != exitError || !json.Valid([]byte(out)) {
		t.Errorf("exit %d: %s", code, out)
	}
}

func TestServeCheckWritesNothing(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	for flags, want := range map[string]int{"": exitOK, "--cluster-secret-file missing": exitError, "--tls-cert missing --tls-key missing": exitError} {
		out, code := runLine(t, "serve --check --data-dir "+dir+" "+flags)
		if _, err := os.Stat(dir); code != want || err == nil {
			t.Errorf("%q: exit %d, %v: %s", flags, code, err, out)
		}
	}
}

// The node answers as 0.3.0 does.
func TestOlderNodeTakesADocumentWithoutWarnings(t *testing.T) {
	const notCounted = "this node's release cannot count the overrides, bans, credits and totals that a change affects"
	const stored, next = `policy.a.rule = [{name = "r", limits = "1/1s"}]`, `policy.a.rule = [{name = "s", limits = "1/1s"}]`
	file := filepath.Join(t.TempDir(), "next.toml")
	if err := os.WriteFile(file, []byte(next), 0o600); err != nil {
		t.Fatal(err)
	}
	for verb, c := range map[string]struct{ reply, want string }{
		"apply": {":2", "version 2 is in force"},
		"diff":  {"-ERR unknown subcommand 'REVIEW'. Try RL.POLICY HELP.", "+ policy.a.rule.s"},
	} {
		node := scriptedNode(t, func(conn net.Conn, last string) {
			io.WriteString(conn, map[string]string{
				"HISTORY": "*1\r\n*2\r\n+version\r\n:1", "1": "+" + stored, next: c.reply,
				"WITHWARNINGS": "-ERR use RL.POLICY SET document [IFVERSION n] [MESSAGE text], with the whole document as one argument",
			}[last]+"\r\n")
		})
		if out, code := runLine(t, "policy "+verb+" "+file+" --addr "+node); code != exitOK || !strings.Contains(out, c.want) || !strings.Contains(out, notCounted) {
			t.Errorf("%s: exit %d: %s", verb, code, out)
		}
	}
}

func TestPurgeAddsUpItsSteps(t *testing.T) {
	step := func(cursor string) string {
		return "*8\r\n+cursor\r\n+" + cursor + "\r\n+removed\r\n:1\r\n+totals\r\n:3\r\n+budgets\r\n*1\r\n+sms"
	}
	for last, want := range map[string]string{
		step("0"):       "removed the counters of 0 keys, 9 totals, 0 grants with 0 unspent credits, and 0 overrides; this includes what any policy has used of these budgets: sms\n",
		"-INDOUBT lost": "is safe to repeat; it has removed at least the counters of 0 keys, 6 totals",
	} {
		node := scriptedNode(t, func(c net.Conn, cursor string) {
			io.WriteString(c, map[string]string{"0": step("5"), "5": step("9"), "9": last}[cursor]+"\r\n")
		})
		if out, code := runLine(t, "purge api --yes --addr "+node); (code == exitOK) != (last[0] == '*') || !strings.Contains(out, want) {
			t.Errorf("exit %d: %s", code, out)
		}
	}
}
