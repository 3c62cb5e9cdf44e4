package framework

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// LocalPIDs returns the PIDs of the three nodes in the output of `limitd local`, in order.
func LocalPIDs(t *testing.T, text string) []int {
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

// StartLocal runs `limitd local` in dir, and waits until it reports that all nodes are ready.
func StartLocal(t *testing.T, dir string, port, nodes int, flags ...string) *Process {
	t.Helper()
	p := Launch(t, dir, "local", append([]string{"local", "--dir", "lab", "--port", strconv.Itoa(port), "--nodes", strconv.Itoa(nodes)}, flags...)...)
	Eventually(t, 60*time.Second, "limitd local says how to talk to it", func() bool {
		if !p.Running() {
			t.Fatalf("limitd local has ended:\n%s", p.Out)
		}
		return strings.Contains(p.Out.String(), "Ctrl-C")
	})
	return p
}

// Alive reports whether a process exists and is not a zombie.
func Alive(pid int) bool {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return syscall.Kill(pid, 0) == nil // macOS has no /proc
	}
	_, rest, _ := strings.Cut(string(stat), ") ")
	return !strings.HasPrefix(rest, "Z")
}

// StartSingle runs `limitd serve` in dir without a configuration file. The two ports are for clients
// and for peers.
func StartSingle(t testing.TB, dir string, ports []int) *Process {
	return Launch(t, dir, "single", "serve", "--listen", Addr(ports[0]), "--peer-listen", Addr(ports[1]))
}
