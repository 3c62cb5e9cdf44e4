//go:build e2e

package membership

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

func TestClusterRecoverKeepsTheSurvivorsRunning(t *testing.T) {
	t.Parallel()
	const size = 5 // three voters, a spare and a replacement
	dir, ports := t.TempDir(), framework.ReservePorts(t, 2*size)
	var peers []string
	for _, port := range ports[size:] {
		peers = append(peers, framework.Addr(port))
	}
	serve := func(i int) *framework.Process {
		id := fmt.Sprint("n", i)
		return framework.Launch(t, dir, id, "serve", "--node", id, "--data-dir", id, "--zone", fmt.Sprint("z", i%3),
			"--listen", framework.Addr(ports[i]), "--peer-listen", peers[i], "--discover", strings.Join(peers, ","))
	}
	await := func(i int, text string, args ...string) (out string) {
		t.Helper()
		if !framework.Poll(90*time.Second, func() bool {
			stdout, stderr, _ := framework.RunCLI(t, append(args, "--addr", framework.Addr(ports[i]))...)
			out = stdout + stderr
			time.Sleep(200 * time.Millisecond) // each try starts a process
			return strings.Contains(out, text)
		}) {
			t.Fatalf("%q does not say %q:\n%s", args, text, out)
		}
		return out
	}
	nodes := []*framework.Process{serve(0), serve(1), serve(2)}
	await(0, "has started", "cluster", "init", "--lost", "127.0.0.1")
	nodes = append(nodes, serve(3))
	await(3, `"ready": true`, "health", "--json")
	await(0, `"remaining": 8,`, "take", "k", "9/365d", "--json", "--id", "first")
	await(0, "", "cluster", "wait")
	await(0, "has a leader", "cluster", "recover")

	nodes[1].Kill()
	nodes[2].Kill()
	serve(4)
	explained := await(4, "Missing nodes: n1,n2", "cluster", "recover", "--timeout", "1m")
	command := strings.Fields(regexp.MustCompile(`cluster recover .*`).FindString(explained))
	if out, stderr, code := framework.RunCLI(t, command...); code != 0 {
		t.Fatalf("%q: %s%s", command, out, stderr)
	}
	await(4, `"remaining": 7,`, "take", "k", "9/365d", "--json", "--id", "second")
	await(3, "3 of 3", "cluster", "nodes")
	await(3, "would lose its quorum with zone z0", "cluster", "nodes")
	if !nodes[0].Running() || !nodes[3].Running() {
		t.Error("a survivor's process has ended")
	}
	for _, former := range []*framework.Process{serve(1), serve(2)} {
		if code := former.Wait(time.Minute); code != 3 {
			t.Errorf("a former voter has exited with code %d", code)
		}
	}
}

func TestClusterRecoverAddsTheSurvivorsOfAConfigurationFile(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 4)
	var lost []string
	for _, nd := range c.Nodes[2:] {
		nd.Kill()
		lost = append(lost, nd.ID)
	}
	framework.Eventually(t, 90*time.Second, "the recovery", func() bool {
		time.Sleep(time.Second)
		_, code := c.TryChange(c.Nodes[1], "recover", "--yes", "--lost", strings.Join(lost, ","))
		return code == 0
	})
	c.AwaitVoters(time.Minute, c.Nodes[:2]...)
}
