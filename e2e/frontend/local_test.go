//go:build e2e

package frontend

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
)

func TestNoNodeOutlivesLocal(t *testing.T) {
	t.Parallel()
	port := framework.ReserveLocal(t, 3)
	p := framework.StartLocal(t, t.TempDir(), port, 3)
	pids := framework.LocalPIDs(t, p.Out.String())
	p.Kill()
	framework.Eventually(t, 10*time.Second, "all nodes are gone", func() bool {
		for _, pid := range pids {
			if framework.Alive(pid) {
				return false
			}
		}
		return true
	})
}

// TestCtrlCInATerminalReachesTheNodesInOrder: the terminal signals the whole
// foreground process group; the nodes must not be in it.
func TestCtrlCInATerminalReachesTheNodesInOrder(t *testing.T) {
	t.Parallel()
	port := framework.ReserveLocal(t, 3)
	p := framework.StartLocal(t, t.TempDir(), port, 3)
	group, err := syscall.Getpgid(p.PID())
	if err != nil {
		t.Fatal(err)
	}
	for _, pid := range framework.LocalPIDs(t, p.Out.String()) {
		if g, err := syscall.Getpgid(pid); err != nil || g == group {
			t.Errorf("pid %d is in the process group of limitd local (%v)", pid, err)
		}
	}
	p.Cmd.Process.Signal(os.Interrupt)
	if code := p.Wait(20 * time.Second); code != 0 {
		t.Errorf("ended with code %d:\n%s", code, p.Out)
	}
}

func TestLocalGoesOnWithItsData(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), framework.ReserveLocal(t, 3)
	for round := range int64(2) {
		p := framework.StartLocal(t, dir, port, 1)
		if r := framework.Dial(t, framework.Addr(port)).MustThrottle("kept", 9, 1, 3600, 1); r[2] != 9-round {
			t.Errorf("round %d: %v", round, r)
		}
		p.Terminate()
	}
	p := framework.Launch(t, dir, "other layout", "local", "--dir", "lab", "--port", strconv.Itoa(port), "--nodes", "3")
	if code := p.Wait(10 * time.Second); code != 2 || !strings.Contains(p.Out.String(), filepath.Join("lab", "cluster.toml")) {
		t.Errorf("three nodes over the data of one: code %d\n%s", code, p.Out)
	}
}

func TestLocalSaysWhichNodeCannotStart(t *testing.T) {
	t.Parallel()
	port := framework.ReserveLocal(t, 3)
	taken, err := net.Listen("tcp", framework.Addr(port+1001)) // n2's peer port
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	p := framework.Launch(t, t.TempDir(), "local", "local", "--port", strconv.Itoa(port))
	if code := p.Wait(30 * time.Second); code != 2 {
		t.Errorf("code %d", code)
	}
	for _, want := range []string{"n2 cannot listen on " + framework.Addr(port+1001), "address already in use", "--port"} {
		if !strings.Contains(p.Out.String(), want) {
			t.Errorf("%q is missing in:\n%s", want, p.Out)
		}
	}
}

func TestLocalSaysWhichNodeExitsDuringStartup(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), framework.ReserveLocal(t, 2)
	if err := os.WriteFile(filepath.Join(dir, "n2"), nil, 0o600); err != nil { // in place of its data directory
		t.Fatal(err)
	}
	p := framework.Launch(t, dir, "local", "local", "--dir", ".", "--nodes", "2", "--port", strconv.Itoa(port))
	if code := p.Wait(30 * time.Second); code != 2 || !strings.Contains(p.Out.String(), "n2 exited during startup") || !strings.Contains(p.Out.String(), "n2.log") {
		t.Errorf("code %d:\n%s", code, p.Out)
	}
}

func TestDemoBesideAnotherClusterTouchesNothing(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), framework.ReserveLocal(t, 1)
	framework.StartLocal(t, dir, port, 1)
	p := framework.Launch(t, dir, "demo", "local", "--demo", "--nodes", "1", "--port", strconv.Itoa(port))
	if code := p.Wait(30 * time.Second); code != 2 || !strings.Contains(p.Out.String(), "n1 cannot listen on "+framework.Addr(port)) {
		t.Errorf("code %d:\n%s", code, p.Out)
	}
	if document := framework.Dial(t, framework.Addr(port)).Do(t.Context(), "RL.POLICY", "GET").Val(); document != nil {
		t.Errorf("the other cluster has policies: %.80q", document)
	}
	if _, err := os.Stat(filepath.Join(dir, "limitd-local")); err == nil {
		t.Error("the demo made its directory")
	}
}
