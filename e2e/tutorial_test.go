//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

// TestTutorialKeepsACount follows the first part of docs/tutorial.md, with other ports.
func TestTutorialKeepsACount(t *testing.T) {
	t.Parallel()
	bin := filepath.Dir(testenv.Program(t, "redis-cli"))
	dir, port := t.TempDir(), reserveLocal(t, 4)
	adapt := strings.NewReplacer("6381", strconv.Itoa(port), "6384", strconv.Itoa(port+3), "7384", strconv.Itoa(port+1003),
		"limitd-local", "lab")
	page := adapt.Replace(readText(t, "../docs/tutorial.md"))
	step := func(n int) string {
		_, rest, _ := strings.Cut(page, fmt.Sprintf("\n### %d. ", n))
		text, _, _ := strings.Cut(rest, "\n##")
		return text
	}
	indented := func(n int) string {
		line := regexp.MustCompile(`(?m)^    (\S.*)$`).FindStringSubmatch(step(n))
		if line == nil {
			t.Fatalf("step %d has no command of its own", n)
		}
		return strings.Replace(line[1], "bin/limitd", tools.limitd, 1)
	}
	ask := func(text string) {
		if typeBlocks(t, text, addr(port), bin) == 0 {
			t.Fatalf("nothing is asked in:\n%s", text)
		}
	}

	local := startLocal(t, dir, port, 3)
	ask(step(2))
	fourth := launchBinary(t, "sh", nil, dir, "n4", "-c", "exec "+indented(3))
	ask(step(3))

	before, after, _ := strings.Cut(step(4), "kill -9")
	ask(before)
	n4 := dial(t, addr(port+3))
	var leader int
	for i := range 3 {
		if dial(t, addr(port+i)).info()["raft_role"] == "leader" {
			leader = i
		}
	}
	toolOutput(t, dir, "sh", "-c", strings.Replace(indented(4), "PID", strconv.Itoa(printedPIDs(t, local.out.String())[leader]), 1))
	// On a busy machine, an election can outlast the time for which a call waits.
	eventually(t, 20*time.Second, "a new leader", func() bool {
		return n4.info()["raft_leader_id"] != fmt.Sprint("n", leader+1) && n4.Do(t.Context(), "RL.TAKE", "probe", "1000/s").Err() == nil
	})
	ask(after)

	ask(step(5))
	if code := fourth.wait(30 * time.Second); code != 0 {
		t.Errorf("the node that left ended with code %d", code)
	}
	toolOutput(t, dir, "sh", "-c", indented(5))

	if err := local.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	local.wait(30 * time.Second)
	startLocal(t, dir, port, 3)
	ask(step(6))
}
