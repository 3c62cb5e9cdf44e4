//go:build linux && e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestClusterInitAndRestoreOnEveryNode(t *testing.T) {
	t.Parallel()
	dir, ports := t.TempDir(), reservePorts(t, 6)
	first, backup := addr(ports[0]), filepath.Join(dir, "backup")
	peers := []string{addr(ports[3]), addr(ports[4]), addr(ports[5])}
	serve := func(i int, data string, flags ...string) *process {
		id := fmt.Sprint("n", i)
		return launch(t, dir, data+id, append([]string{"serve", "--node", id, "--data-dir", data + id, "--listen", addr(ports[i]), "--peer-listen", peers[i]}, flags...)...)
	}
	discover := func(data string) (kill func()) {
		var nodes []*process
		for i := range 3 {
			nodes = append(nodes, serve(i, data, "--discover", strings.Join(peers, ",")))
		}
		nodes[0].awaitLog("limitd cluster init")
		return func() {
			for _, p := range nodes {
				p.kill()
			}
		}
	}
	want := func(code int, text string, args ...string) {
		t.Helper()
		if out, stderr, got := limitd(t, append(args, "--addr", first)...); got != code || !strings.Contains(out+stderr, text) {
			t.Fatalf("%q: code %d, want %d and %q:\n%s%s", args, got, code, text, out, stderr)
		}
	}
	take := func(left int) {
		t.Helper()
		eventually(t, time.Minute, fmt.Sprint(left, " are left"), func() bool {
			out, _, _ := limitd(t, "take", "k", "9/365d", "--json", "--id", fmt.Sprint("call", left), "--addr", first)
			return strings.Contains(out, fmt.Sprintf(`"remaining": %d,`, left))
		})
	}

	kill := discover("first")
	want(0, "has started", "cluster", "init")
	want(0, "nothing was changed", "cluster", "init")
	keepsVoters := func() bool {
		out, _, _ := limitd(t, "cluster", "status", "--json", "--addr", first)
		return strings.Contains(out, `"keeps_voters": 3`)
	}
	eventually(t, time.Minute, "the number of voters is stored", keepsVoters)
	eventually(t, time.Minute, "FLUSHALL", func() bool { return redisCLI(t, portOf(first), "FLUSHALL") == "OK" })
	if !keepsVoters() {
		t.Error("FLUSHALL has removed the number of voters")
	}
	take(8)
	want(0, backup, "snapshot", "save", "--output", backup)
	want(2, "a cluster already exists", "cluster", "init", "--from", backup)
	kill()

	kill = discover("second")
	want(2, "--from", "cluster", "init", "--from", "")
	want(2, "empty", "cluster", "init", "--from", file(t, "empty", ""))
	want(2, "invalid backup", "cluster", "init", "--from", file(t, "text", "not a backup"))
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
		} else if code := node.wait(time.Minute); code != 3 || !strings.Contains(node.out.String(), "Start the others with empty data directories") {
			t.Errorf("a second restored node exited with code %d", code)
		}
	}
}
