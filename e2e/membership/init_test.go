//go:build e2e

package membership

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

func TestClusterInitAndRestoreOnEveryNode(t *testing.T) {
	t.Parallel()
	dir, ports := t.TempDir(), framework.ReservePorts(t, 6)
	first, backup := framework.Addr(ports[0]), filepath.Join(dir, "backup")
	peers := []string{framework.Addr(ports[3]), framework.Addr(ports[4]), framework.Addr(ports[5])}
	serve := func(i int, data string, flags ...string) *framework.Process {
		id := fmt.Sprint("n", i)
		return framework.Launch(t, dir, data+id, append([]string{"serve", "--node", id, "--data-dir", data + id, "--listen", framework.Addr(ports[i]), "--peer-listen", peers[i]}, flags...)...)
	}
	discover := func(data string) (kill func()) {
		var nodes []*framework.Process
		for i := range 3 {
			nodes = append(nodes, serve(i, data, "--discover", strings.Join(peers, ",")))
		}
		nodes[0].AwaitLog("limitd cluster init")
		return func() {
			for _, p := range nodes {
				p.Kill()
			}
		}
	}
	want := func(code int, text string, args ...string) {
		t.Helper()
		if out, stderr, got := framework.RunCLI(t, append(args, "--addr", first)...); got != code || !strings.Contains(out+stderr, text) {
			t.Fatalf("%q: code %d, want %d and %q:\n%s%s", args, got, code, text, out, stderr)
		}
	}
	take := func(left int) {
		t.Helper()
		framework.Eventually(t, time.Minute, fmt.Sprint(left, " are left"), func() bool {
			out, _, _ := framework.RunCLI(t, "take", "k", "9/365d", "--json", "--id", fmt.Sprint("call", left), "--addr", first)
			return strings.Contains(out, fmt.Sprintf(`"remaining": %d,`, left))
		})
	}

	kill := discover("first")
	want(0, "has started", "cluster", "init")
	want(0, "nothing was changed", "cluster", "init")
	keepsVoters := func() bool {
		out, _, _ := framework.RunCLI(t, "cluster", "status", "--json", "--addr", first)
		return strings.Contains(out, `"keeps_voters": 3`)
	}
	framework.Eventually(t, time.Minute, "the number of voters is stored", keepsVoters)
	framework.Eventually(t, time.Minute, "FLUSHALL", func() bool { return framework.RedisCLI(t, framework.PortOf(first), "FLUSHALL") == "OK" })
	if !keepsVoters() {
		t.Error("FLUSHALL has removed the number of voters")
	}
	take(8)
	want(0, backup, "snapshot", "save", "--output", backup)
	want(2, "a cluster already exists", "cluster", "init", "--from", backup)
	kill()

	kill = discover("second")
	want(2, "--from", "cluster", "init", "--from", "")
	want(2, "empty", "cluster", "init", "--from", framework.TempFile(t, "empty", ""))
	want(2, "invalid backup", "cluster", "init", "--from", framework.TempFile(t, "text", "not a backup"))
	want(1, "limitd cluster init", "health", "--sticky")
	want(0, "limitd cluster init", "cluster", "nodes")
	want(0, "has started", "cluster", "init", "--from", backup)
	take(7)
	kill()

	for i := range 3 {
		id := fmt.Sprint("n", i)
		want(0, "Start it", "snapshot", "restore", backup, "--data-dir", filepath.Join(dir, "third"+id), "--node", id, "--peer-listen", peers[i])
		node := serve(i, "third", "--peers", fmt.Sprintf("n0=%s,n1=%s,n2=%s", peers[0], peers[1], peers[2]))
		if i == 0 {
			take(7)
		} else if code := node.Wait(time.Minute); code != 3 || !strings.Contains(node.Out.String(), "Start the others with empty data directories") {
			t.Errorf("a second restored node exited with code %d", code)
		}
	}
}
