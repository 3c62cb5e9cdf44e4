package smoke

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// TestCountGoesOnWhereItWasAfterKillOfTheLeader is what limitd is for, as a
// person would try it: `limitd local`, three kinds of clients against three
// nodes, kill -9 of the leader, and the printed line to start it again.
func TestCountGoesOnWhereItWasAfterKillOfTheLeader(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "redis-cli")
	framework.NeedPython(t)
	const limit = 16
	dir := t.TempDir()
	port := framework.ReserveLocal(t, 3)
	local := framework.StartLocal(t, dir, port, 3)
	ports := []string{strconv.Itoa(port), strconv.Itoa(port + 1), strconv.Itoa(port + 2)}
	if want := "redis-cli -p " + ports[1] + " CL.THROTTLE user:42 15 16 86400"; !strings.Contains(local.Out.String(), want) {
		t.Errorf("no line to try (%q) in:\n%s", want, local.Out)
	}
	clients := []framework.Client{framework.Dial(t, framework.Addr(port)), framework.Dial(t, framework.Addr(port+1)), framework.Dial(t, framework.Addr(port+2))}

	first := framework.RedisCLI(t, ports[1], "CL.THROTTLE", "user:42", "15", "16", "86400")
	if want := "0\n16\n15\n-1\n5400"; first != want {
		t.Fatalf("the first call answered %q, want %q", first, want)
	}
	remaining := 15
	for remaining > 8 {
		remaining--
		var got string
		switch remaining % 3 {
		case 0:
			got = firstThree(framework.RedisCLI(t, ports[2], "CL.THROTTLE", "user:42", "15", "16", "86400"))
		case 1:
			got = firstThree(framework.RedisPy(t, ports[0], "CL.THROTTLE", "user:42", "15", "16", "86400"))
		case 2:
			r := clients[remaining%2*2].MustThrottle("user:42", 15, 16, 86400, 1)
			got = fmt.Sprint(r[0], r[1], r[2])
		}
		if want := fmt.Sprint(0, limit, remaining); got != want {
			t.Fatalf("another client on another node answered %s, want %s", got, want)
		}
	}

	pids := framework.LocalPIDs(t, local.Out.String())
	dead := -1
	framework.Eventually(t, 20*time.Second, "a node says that it leads", func() bool {
		dead = slices.IndexFunc(clients, func(c framework.Client) bool { return c.InfoFields()["raft_role"] == "leader" })
		return dead >= 0
	})
	if pid := clients[dead].InfoFields()["process_id"]; pid != strconv.Itoa(pids[dead]) {
		t.Errorf("n%d says its process_id is %s, limitd local printed %d", dead+1, pid, pids[dead])
	}
	if err := syscall.Kill(pids[dead], syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	survivor := clients[(dead+1)%3]
	framework.Eventually(t, 10*time.Second, "limitd local says that the leader has died", func() bool {
		return strings.Contains(local.Out.String(), fmt.Sprintf("n%d (pid %d) has died: signal: killed", dead+1, pids[dead]))
	})
	// On a busy machine, an election can outlast the time for which a call waits.
	framework.Eventually(t, 20*time.Second, "both survivors know a new leader", func() bool {
		leader := survivor.InfoFields()["raft_leader_id"]
		return leader != "" && leader != fmt.Sprint("n", dead+1) && leader == clients[(dead+2)%3].InfoFields()["raft_leader_id"]
	})
	remaining--
	if r := survivor.MustThrottle("user:42", 15, 16, 86400, 1); r[0] != 0 || r[2] != int64(remaining) {
		t.Fatalf("after the kill: %v, want remaining exactly one less: %d", r, remaining)
	}
	for remaining > 0 {
		remaining--
		if r := clients[(dead+2)%3].MustThrottle("user:42", 15, 16, 86400, 1); r[0] != 0 || r[2] != int64(remaining) {
			t.Fatalf("two nodes: %v, want remaining %d", r, remaining)
		}
	}
	if r := survivor.MustThrottle("user:42", 15, 16, 86400, 1); r[0] != 1 || r[2] != 0 || r[3] < 5300 || r[3] > 5400 {
		t.Fatalf("the 17th call: %v, want it limited with retry_after about 5400", r)
	}

	id := fmt.Sprintf("n%d", dead+1)
	again := startPrinted(t, dir, local, id)
	c := &framework.Cluster{T: t}
	for i := range clients {
		c.Nodes = append(c.Nodes, &framework.Node{ID: fmt.Sprintf("n%d", i+1), Client: clients[i]})
	}
	c.AwaitSameHash(c.Nodes[(dead+1)%3], c.Nodes[(dead+2)%3], c.Nodes[dead])
	if r := clients[dead].MustThrottle("user:42", 15, 16, 86400, 1); r[0] != 1 || r[2] != 0 {
		t.Errorf("the node that came back: %v, want it limited", r)
	}

	if err := local.Cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if code := local.Wait(30 * time.Second); code != 0 {
		t.Errorf("limitd local ended with code %d after Ctrl-C", code)
	}
	for i, pid := range pids {
		if i != dead && framework.Alive(pid) {
			t.Errorf("n%d (pid %d) is still there after Ctrl-C", i+1, pid)
		}
	}
	again.Terminate()
}

// startPrinted starts a dead node with the line that limitd local printed for it, through a shell.
func startPrinted(t *testing.T, dir string, local *framework.Process, id string) *framework.Process {
	t.Helper()
	line := ""
	framework.Eventually(t, 10*time.Second, "the line that starts "+id+" again", func() bool {
		for l := range strings.Lines(local.Out.String()) {
			if strings.HasSuffix(strings.TrimSpace(l), "--node "+id) {
				line = strings.TrimSpace(l)
			}
		}
		return line != ""
	})
	p := framework.LaunchProgram(t, "sh", nil, dir, id+" again", "-c", "exec "+line)
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := os.ReadFile(filepath.Join(dir, "lab", id+".log"))
			t.Logf("before it died, %s printed:\n%s", id, framework.Tail(string(log), 30))
		}
	})
	return p
}

// firstThree are the first three integers of a reply as a client printed it.
func firstThree(text string) string {
	return strings.Join(regexp.MustCompile(`-?\d+`).FindAllString(text, 3), " ")
}
