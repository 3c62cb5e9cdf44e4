//go:build e2e

package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
	"limitd/internal/testutil/testenv"
)

// TestTutorialKeepsACount follows the first part of docs/tutorial.md, with other ports.
func TestTutorialKeepsACount(t *testing.T) {
	t.Parallel()
	bin := filepath.Dir(testenv.Program(t, "redis-cli"))
	dir, port := t.TempDir(), framework.ReserveLocal(t, 4)
	proxy := framework.Addr(framework.ReservePorts(t, 1)[0])
	// On a busy machine, an election can outlast the proxy's default timeout.
	adapt := strings.NewReplacer("limitd proxy ", "limitd proxy --timeout 20s --listen "+proxy+" ", "6380", framework.PortOf(proxy),
		"6381", strconv.Itoa(port), "6382", strconv.Itoa(port+1), "6383", strconv.Itoa(port+2), "6384", strconv.Itoa(port+3),
		"7384", strconv.Itoa(port+1003), "limitd-local", "lab")
	page := adapt.Replace(framework.ReadText(t, "../../docs/tutorial.md"))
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
		return strings.Replace(line[1], "bin/limitd", framework.Binary, 1)
	}
	ask := func(text string) {
		// By default, a subcommand tries the proxy's port first.
		if pages.RunBlocks(t, text, proxy+","+framework.Addr(port), bin) == 0 {
			t.Fatalf("nothing is asked in:\n%s", text)
		}
	}

	local := framework.StartLocal(t, dir, port, 3)
	framework.LaunchProgram(t, "sh", nil, dir, "proxy", "-c", "exec "+strings.TrimSuffix(indented(2), "&"))
	framework.AwaitReady(t, proxy)
	ask(step(2))
	fourth := framework.LaunchProgram(t, "sh", nil, dir, "n4", "-c", "exec "+indented(3))
	ask(step(3))

	before, after, _ := strings.Cut(step(4), "kill -9")
	ask(before)
	var leader int
	for i := range 3 {
		if framework.Dial(t, framework.Addr(port+i)).InfoFields()["raft_role"] == "leader" {
			leader = i
		}
	}
	framework.MustRun(t, dir, "sh", "-c", strings.Replace(indented(4), "PID", strconv.Itoa(framework.LocalPIDs(t, local.Out.String())[leader]), 1))
	ask(after)

	ask(step(5))
	if code := fourth.Wait(30 * time.Second); code != 0 {
		t.Errorf("the node that left ended with code %d", code)
	}
	framework.MustRun(t, dir, "sh", "-c", indented(5))

	if err := local.Cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	local.Wait(30 * time.Second)
	framework.StartLocal(t, dir, port, 3)
	ask(step(6))
}
