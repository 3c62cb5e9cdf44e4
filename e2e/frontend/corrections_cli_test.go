//go:build e2e

package frontend

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

func TestCorrectionsOnTheCommandLine(t *testing.T) {
	t.Parallel()
	nd := framework.StartCluster(t, 1).Nodes[0]
	const document = `policy.api = {refunds = true, rule = [{name = "q", by = "c", limits = "fixed:100/year", keep = "400d"}]}`
	if err := nd.Client.Do(t.Context(), "RL.POLICY", "SET", document).Err(); err != nil {
		t.Fatal(err)
	}
	command := func(line string) []string { return strings.Split(line+" --addr "+nd.Addr, " ") }
	expect := func(code int, line, pattern string) {
		t.Helper()
		stdout, stderr, got := framework.RunCLI(t, command(line)...)
		if got != code || !regexp.MustCompile("(?s)"+pattern).MatchString(stdout+stderr) {
			t.Errorf("%s: exit code %d\n%s%swant %d and %s", line, got, stdout, stderr, code, pattern)
		}
	}
	expect(0, "check api c=a --cost 30", "70 of 100")
	expect(0, "check api c=b --cost 20 --id job --wait 1s", "80 of 100")
	expect(2, "check api c=b --cost -20", "--refund")
	expect(2, "check api c=b --cost 20 --refund", "needs the --id")
	expect(2, "check api c=b --cost 20 --id job --refund --explain", "cannot be used with")
	expect(0, "check api c=b --cost 20 --id job --wait 1s --refund", "^refunded 20 units\n$")
	expect(0, "check api c=b --cost 20 --id job --refund", "^nothing refunded")
	expect(0, "check api c=b --cost 20 --id job --refund --json", `"refunded": false`)
	expect(0, "check api c=b --cost 7 --hold h", "93 of 100")
	expect(0, "check api c=b --cost 7 --hold h --refund", "^refunded 7 units\n$")
	expect(0, "check api c=b --cost 7 --hold h --refund", "^nothing refunded: the check with hold h ")
	expect(0, "check api c=b", "99 of 100")

	expect(0, "adjust api q c=a --units -5 --id t1", "^adjusted c=a by -5 units under ID t1\n  fixed:100/year: 25 used from .*Z\n$")
	expect(0, "adjust api q c=a --units -5 --id t1", "^nothing adjusted")
	expect(0, "adjust api q c=a --units 1 --id t2 --json", `"adjusted": true.*"totals": \[\s+\{.*"used": 26`)
	expect(2, "adjust api q c=a --units -27 --id t3", "cannot be lowered")

	expect(0, "credit add api q c=a --units 8", "granted")
	const ofA = "the counters of 1 key, 1 total, 1 grant with 8 unspent credits, and 0 overrides, and the keys and notes of 3 events"
	expect(2, "purge api c=a", "^would remove "+ofA+"\n.*nothing was removed; add --yes")
	expect(2, "purge api q --json", `"removed": false.*"totals": 2`)
	expect(2, "purge api  --yes", "is empty")
	expect(2, "purge api c= --yes", "has no value")
	expect(2, "purge api --before= --yes", "--before is empty")
	expect(2, "adjust api q c=a --units 1 --id t4 --period=", "--period is empty")
	expect(2, "adjust api q c= --units 1 --id t4", "has no value")
	expect(0, "purge apo c=a", "^nothing to remove\nlimitd: warning: [^\n]+\n$")
	expect(0, "purge api d=a --yes", "^nothing to remove\nlimitd: warning: [^\n]+\n$")
	expect(0, "purge api typo --yes --json", `"warning": "[^"]`)
	expect(0, "purge api --before 2020-01-01 --yes", "^nothing to remove")
	for _, step := range [][2]string{{"\n", "nothing was removed"}, {"y\n", "removed " + ofA}} {
		term := openTerminal(t, framework.Binary, command("purge api c=a")...)
		term.await("This removes " + ofA)
		term.typeIn(step[0])
		term.await(step[1])
	}
	expect(0, "purge api c=a", "^nothing to remove")
	expect(0, "policy reset api  c=z", "the rule is empty")
	expect(0, `purge api c="" --yes`, "^nothing to remove\n$")
	expect(0, "purge api --yes --json", `"removed": true.*"counters": 1.*"totals": 1`)
	expect(0, "check api c=b", "99 of 100")
}

// Removed records take memory until a snapshot has them, and a full cluster writes too little for Raft to begin one.
func TestAPurgeMakesRoomInAFullCluster(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 1, "[limits]\nmax_memory = \"16MiB\"")
	c.StartAll()
	nd := c.Nodes[0]
	const document = `policy.api.rule = [{name = "q", by = ["a", "b", "c", "d"], limits = "fixed:100/year", keep = "400d"}]`
	if err := nd.Client.Do(t.Context(), "RL.POLICY", "SET", document).Err(); err != nil {
		t.Fatal(err)
	}
	long, n := strings.Repeat("x", 120), 0
	newCallers := func() error {
		pipe := nd.Client.Pipeline()
		for range 500 {
			n++
			pipe.Do(t.Context(), "RL.CHECK", "api", fmt.Sprint("a=", n, long), "b="+long, "c="+long, "d="+long)
		}
		_, err := pipe.Exec(t.Context())
		return err
	}
	framework.Eventually(t, time.Minute, "memory is full", func() bool { return framework.ErrorCode(newCallers()) == "OOM" })
	if stdout, stderr, exit := framework.RunCLI(t, "purge", "api", "--yes", "--addr", nd.Addr); exit != 0 {
		t.Fatalf("exit code %d\n%s%s", exit, stdout, stderr)
	}
	framework.Eventually(t, time.Minute, "new callers are admitted", func() bool { return newCallers() == nil })
}
