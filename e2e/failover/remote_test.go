//go:build e2e || race

package failover

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
)

func TestARemoteNodeDeniesLocallyAndWhenCutOff(t *testing.T) {
	t.Parallel()
	const delay = 60 * time.Millisecond
	port := framework.ReserveLocal(t, 2)
	p := framework.Launch(t, t.TempDir(), "local", "local", "--nodes", "1", "--remote", "1", "--delay", delay.String(), "--port", fmt.Sprint(port), "--http-port", "0")
	defer p.Terminate()
	framework.Eventually(t, time.Minute, "the nodes answer", func() bool { return strings.Contains(p.Out.String(), "All nodes answer") })
	home, remote := framework.Dial(t, framework.Addr(port)), framework.Dial(t, framework.Addr(port+1))
	const document = `policy.p = {on_error = "local", rule = [{name = "r", by = "u", limits = "log:1/1h"}]}`
	framework.Eventually(t, time.Minute, "the policy is applied", func() bool { return home.Do(t.Context(), "RL.POLICY", "SET", document).Err() == nil })
	check := func(args ...any) string {
		reply, err := remote.Do(t.Context(), append([]any{"RL.CHECK", "p"}, args...)...).Slice()
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(reply[0], " ", reply[8])
	}
	began := time.Now()
	framework.Eventually(t, time.Minute, "an admission", func() bool { return check("u=ann", "ID", "first") == "1 ok" })
	if time.Since(began) < delay || remote.InfoFields()["raft_role"] != "nonvoter" {
		t.Errorf("a %s had a call admitted in %v", remote.InfoFields()["raft_role"], time.Since(began))
	}

	framework.Eventually(t, time.Minute, "cluster nodes shows the lag", func() bool {
		out, _, _ := framework.RunCLI(t, "cluster", "nodes", "--json", "--addr", framework.Addr(port))
		var rows []struct {
			Lag int64 `json:"lag_ms"`
		}
		return json.Unmarshal([]byte(out), &rows) == nil && len(rows) == 2 && rows[0].Lag == 0 && rows[1].Lag >= delay.Milliseconds()
	})

	n := 0
	framework.Eventually(t, time.Minute, "a new ID is denied from memory", func() bool {
		n++
		return check("u=ann", "NEWID", n) == "0 rate" && remote.InfoFields()["denied_local"] != "0"
	})
	framework.Eventually(t, time.Minute, "a retry gets its first answer", func() bool { return check("u=ann", "ID", "first") == "1 ok" })

	pid, _ := strconv.Atoi(regexp.MustCompile(`n1 +\S+ +pid (\d+)`).FindStringSubmatch(p.Out.String())[1])
	syscall.Kill(pid, syscall.SIGSTOP)
	defer syscall.Kill(pid, syscall.SIGCONT)
	framework.Eventually(t, time.Minute, "the used-up key is denied without a leader", func() bool {
		got := check("u=ann")
		if got[0] == '1' {
			t.Fatalf("a user who had spent their limit got %s", got)
		}
		return got == "0 degraded"
	})
	// Each wait for a leader would take 200 ms.
	framework.Eventually(t, time.Minute, "an answer without a wait", func() bool {
		n++
		began := time.Now()
		return check(fmt.Sprint("u=", n)) == "1 degraded" && time.Since(began) < 150*time.Millisecond
	})
}
