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

// TestTutorialKeepsACount follows the first part of docs/tutorial.md, with other ports. It runs alone,
// because on a busy machine an election can outlast the proxy's timeout.
func TestTutorialKeepsACount(t *testing.T) {
	bin := filepath.Dir(testenv.Program(t, "redis-cli"))
	dir, port := t.TempDir(), framework.ReserveLocal(t, 5)+1
	proxy := framework.Addr(port - 1)
	adapt := strings.NewReplacer("6380", framework.PortOf(proxy),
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

	local := framework.StartLocal(t, dir, port, 3, "--proxy")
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
	framework.StartLocal(t, dir, port, 3, "--proxy")
	ask(step(6))
}

// TestReadmeWorksAsPasted runs the README's commands, with other ports and the binary that is already built.
// It pastes each block twice.
func TestReadmeWorksAsPasted(t *testing.T) {
	testenv.Program(t, "redis-cli")
	port, readme, dir := framework.ReserveLocal(t, 5), framework.ReadText(t, "../../README.md"), t.TempDir()
	paste := func(script string) string {
		script = strings.NewReplacer("bin/limitd", framework.Binary, "--proxy", fmt.Sprint("--proxy --port ", port+1), "6380", fmt.Sprint(port),
			"6381", fmt.Sprint(port+1), "6384", fmt.Sprint(port+4), "7384", fmt.Sprint(port+1004)).Replace(script)
		shell := framework.LaunchProgram(t, "sh", []string{"LIMITD_ADDR=" + framework.Addr(port)}, dir, "README", "-ec", "trap 'kill $! $cluster 2>/dev/null || :' EXIT\n"+script)
		if code := shell.Wait(2 * time.Minute); code != 0 {
			t.Fatalf("exit code %d from:\n%s", code, script)
		}
		return shell.Out.String()
	}

	blocks := regexp.MustCompile("(?s)```sh\nmake -s build\n(.*?)```\n\n```text\n(.*?)```").FindStringSubmatch(readme)
	denials := "all members are caught up\n" + strings.Repeat("1,2,0,43200,86400\n", 4)
	want := strings.NewReplacer("43200", `43\d{3}`, "86400", `86\d{3}`).Replace(blocks[2] + denials) // seconds may pass
	if !regexp.MustCompile("^" + want + "$").MatchString(paste(blocks[1] + blocks[1])) {
		t.Errorf("want:\n%s", blocks[2]+denials)
	}

	join := regexp.MustCompile("(?s)```sh\n(bin/limitd serve .*?)```").FindStringSubmatch(readme)[1]
	out := paste("bin/limitd local --proxy >/dev/null &\ncluster=$!\nbin/limitd cluster wait\n" + join + join + "kill $cluster\nwait")
	if n := strings.Count(out, "has left and is stopping"); n != 2 {
		t.Errorf("the fourth node has left %d times, want 2", n)
	}
}
