package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

// TestCountGoesOnWhereItWasAfterKillOfTheLeader is what limitd is for, as a
// person would try it: `limitd local`, three kinds of clients against three
// nodes, kill -9 of the leader, and the printed line to start it again.
func TestCountGoesOnWhereItWasAfterKillOfTheLeader(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "redis-cli")
	needPython(t)
	const limit = 16
	dir := t.TempDir()
	port := reserveLocal(t, 3)
	local := startLocal(t, dir, port, 3)
	ports := []string{strconv.Itoa(port), strconv.Itoa(port + 1), strconv.Itoa(port + 2)}
	if want := "redis-cli -p " + ports[1] + " CL.THROTTLE user:42 15 16 86400"; !strings.Contains(local.out.String(), want) {
		t.Errorf("no line to try (%q) in:\n%s", want, local.out)
	}
	clients := []client{dial(t, addr(port)), dial(t, addr(port+1)), dial(t, addr(port+2))}

	first := redisCLI(t, ports[1], "CL.THROTTLE", "user:42", "15", "16", "86400")
	if want := "0\n16\n15\n-1\n5400"; first != want {
		t.Fatalf("the first call answered %q, want %q", first, want)
	}
	remaining := 15
	for remaining > 8 {
		remaining--
		var got string
		switch remaining % 3 {
		case 0:
			got = firstThree(redisCLI(t, ports[2], "CL.THROTTLE", "user:42", "15", "16", "86400"))
		case 1:
			got = firstThree(python(t, ports[0], "CL.THROTTLE", "user:42", "15", "16", "86400"))
		case 2:
			r := clients[remaining%2*2].mustThrottle("user:42", 15, 16, 86400, 1)
			got = fmt.Sprint(r[0], r[1], r[2])
		}
		if want := fmt.Sprint(0, limit, remaining); got != want {
			t.Fatalf("another client on another node answered %s, want %s", got, want)
		}
	}

	pids := printedPIDs(t, local.out.String())
	dead := -1
	for i, c := range clients {
		if c.info()["raft_role"] == "leader" {
			dead = i
		}
	}
	if dead < 0 {
		t.Fatal("no node says that it leads")
	}
	if pid := clients[dead].info()["process_id"]; pid != strconv.Itoa(pids[dead]) {
		t.Errorf("n%d says its process_id is %s, limitd local printed %d", dead+1, pid, pids[dead])
	}
	if err := syscall.Kill(pids[dead], syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	survivor := clients[(dead+1)%3]
	eventually(t, 10*time.Second, "limitd local says that the leader has died", func() bool {
		return strings.Contains(local.out.String(), fmt.Sprintf("n%d (pid %d) has died: signal: killed", dead+1, pids[dead]))
	})
	// On a busy machine, an election can outlast the time for which a call waits.
	eventually(t, 20*time.Second, "a new leader", func() bool {
		leader := survivor.info()["raft_leader_id"]
		return leader != "" && leader != fmt.Sprint("n", dead+1)
	})
	remaining--
	if r := survivor.mustThrottle("user:42", 15, 16, 86400, 1); r[0] != 0 || r[2] != int64(remaining) {
		t.Fatalf("after the kill: %v, want remaining exactly one less: %d", r, remaining)
	}
	for remaining > 0 {
		remaining--
		if r := clients[(dead+2)%3].mustThrottle("user:42", 15, 16, 86400, 1); r[0] != 0 || r[2] != int64(remaining) {
			t.Fatalf("two nodes: %v, want remaining %d", r, remaining)
		}
	}
	if r := survivor.mustThrottle("user:42", 15, 16, 86400, 1); r[0] != 1 || r[2] != 0 || r[3] < 5300 || r[3] > 5400 {
		t.Fatalf("the 17th call: %v, want it limited with retry_after about 5400", r)
	}

	id := fmt.Sprintf("n%d", dead+1)
	again := startPrinted(t, dir, local, id)
	c := &cluster{t: t}
	for i := range clients {
		c.nodes = append(c.nodes, &node{id: fmt.Sprintf("n%d", i+1), r: clients[i]})
	}
	c.awaitSameHash(c.nodes[(dead+1)%3], c.nodes[(dead+2)%3], c.nodes[dead])
	if r := clients[dead].mustThrottle("user:42", 15, 16, 86400, 1); r[0] != 1 || r[2] != 0 {
		t.Errorf("the node that came back: %v, want it limited", r)
	}

	if err := local.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if code := local.wait(30 * time.Second); code != 0 {
		t.Errorf("limitd local ended with code %d after Ctrl-C", code)
	}
	for i, pid := range pids {
		if i != dead && alive(pid) {
			t.Errorf("n%d (pid %d) is still there after Ctrl-C", i+1, pid)
		}
	}
	again.terminate()
}

// startPrinted starts a dead node with the line that limitd local printed for it, through a shell.
func startPrinted(t *testing.T, dir string, local *process, id string) *process {
	t.Helper()
	line := ""
	eventually(t, 10*time.Second, "the line that starts "+id+" again", func() bool {
		for l := range strings.Lines(local.out.String()) {
			if strings.HasSuffix(strings.TrimSpace(l), "--node "+id) {
				line = strings.TrimSpace(l)
			}
		}
		return line != ""
	})
	p := launchBinary(t, "sh", nil, dir, id+" again", "-c", "exec "+line)
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := os.ReadFile(filepath.Join(dir, "lab", id+".log"))
			t.Logf("before it died, %s printed:\n%s", id, tail(string(log), 30))
		}
	})
	return p
}

// printedPIDs are the pids that limitd local printed, in the order of the nodes.
func printedPIDs(t *testing.T, text string) []int {
	t.Helper()
	var pids []int
	for _, m := range regexp.MustCompile(`(?m)^\s+n\d+ .* pid (\d+)$`).FindAllStringSubmatch(text, -1) {
		pid, err := strconv.Atoi(m[1])
		if err != nil {
			t.Fatal(err)
		}
		pids = append(pids, pid)
	}
	if len(pids) != 3 {
		t.Fatalf("three pids are not printed in:\n%s", text)
	}
	return pids
}

// firstThree are the first three integers of a reply as a client printed it.
func firstThree(text string) string {
	return strings.Join(regexp.MustCompile(`-?\d+`).FindAllString(text, 3), " ")
}

// startLocal runs `limitd local` in dir until it says that all nodes answer.
func startLocal(t *testing.T, dir string, port, nodes int) *process {
	t.Helper()
	p := launch(t, dir, "local", "local", "--dir", "lab", "--port", strconv.Itoa(port), "--nodes", strconv.Itoa(nodes))
	eventually(t, 60*time.Second, "limitd local says how to talk to it", func() bool {
		if !p.running() {
			t.Fatalf("limitd local has ended:\n%s", p.out)
		}
		return strings.Contains(p.out.String(), "Ctrl-C")
	})
	return p
}

// alive says whether a process exists and is not just waiting to be reaped.
func alive(pid int) bool {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return false
	}
	_, rest, _ := strings.Cut(string(stat), ") ")
	return !strings.HasPrefix(rest, "Z")
}
