//go:build e2e

package membership

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/s3test"
)

func TestClusterRecoverAdvisesANewerBackup(t *testing.T) {
	t.Parallel()
	s3, ports := s3test.Start(t), framework.ReservePorts(t, 7)
	silent := framework.Addr(ports[6])
	const bucket = "s3://" + s3test.Bucket + "/limitd/"
	var nodes []*framework.Process
	for i := range 3 {
		id := fmt.Sprint("n", i)
		args := []string{
			"serve", "--node", id, "--zone", fmt.Sprint("z", i), "--backup-to", bucket, "--backup-every", "10s",
			"--listen", framework.Addr(ports[i]), "--peer-listen", framework.Addr(ports[3+i]),
		}
		for _, port := range ports[3:] {
			args = append(args, "--discover", framework.Addr(port))
		}
		nodes = append(nodes, framework.LaunchProgram(t, framework.Binary, s3test.KeyEnv(s3.URL), t.TempDir(), id, args...))
	}
	await := func(i int, text string, args ...string) (out string) {
		t.Helper()
		if !framework.Poll(time.Minute, func() bool {
			time.Sleep(time.Second) // each try starts a process
			stdout, stderr, _ := framework.RunCLI(t, append(args, "--addr", framework.Addr(ports[i]))...)
			out = stdout + stderr
			return strings.Contains(out, text)
		}) {
			t.Fatalf("%q does not say %q:\n%s", args, text, out)
		}
		return out
	}
	await(0, "has started", "cluster", "init", "--lost", "gone, "+silent)
	await(0, "3 of 3", "cluster", "nodes")
	nodes[0].Cmd.Process.Signal(syscall.SIGSTOP)
	await(1, `"remaining": 4,`, "take", "k", "9/365d", "--json")
	before := s3.Names("limitd")
	framework.Eventually(t, time.Minute, "another backup", func() bool { return !slices.Equal(before, s3.Names("limitd")) })
	nodes[1].Kill()
	nodes[2].Kill()
	nodes[0].Cmd.Process.Signal(syscall.SIGCONT)

	plan := await(0, "Missing nodes", "cluster", "recover")
	t.Log(plan)
	for _, want := range []string{
		"its data: at most", "newest backup: at most", "The backup is newer", "--from " + bucket, "n2 at " + framework.Addr(ports[5]) + " in zone z2",
	} {
		if !strings.Contains(plan, want) {
			t.Errorf("the plan does not say %q", want)
		}
	}
	s3.Fail(s3test.Hang)
	await(0, "the bucket cannot be read", "cluster", "recover")
	await(0, "serves again", "cluster", "recover", "--lost", "n1, n2, "+silent, "--yes")
}
