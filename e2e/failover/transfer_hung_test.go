//go:build e2e

package failover

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
)

const shortRaftTimeouts = "[raft]\nheartbeat = \"500ms\"\nelection = \"500ms\"\nlease = \"500ms\"\n"

// The leader is half of the quorum while a follower hangs. The cluster package tests each
// moment at which the follower can hang, and the other reasons for a transfer.
func TestTransferToAStoppedFollowerKeepsTheQuorum(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 3, shortRaftTimeouts)
	c.StartAll()
	const key, limit = "hung", 1_000_000
	leader := c.Leader()
	hung, other := c.Others(leader)[0], c.Others(leader)[1]
	c.AwaitCaughtUp(hung)
	if err := hung.Cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	refusal := make(chan string, 1)
	go func() {
		_, stderr, _ := framework.RunCLI(t, "cluster", "transfer", hung.ID, "--addr", leader.Addr)
		refusal <- stderr
	}()
	time.Sleep(200 * time.Millisecond) // with no new entries, the follower looks caught up
	l := framework.StartLoad(t, key, limit, 2, leader.Addr, other.Addr)
	if stderr := <-refusal; !strings.Contains(stderr, hung.ID+" does not answer") {
		t.Errorf("cluster transfer: %q", stderr)
	}
	before := l.Decisions()
	framework.Eventually(t, 20*time.Second, "admissions", func() bool { return l.Decisions() > before+50 || !leader.Running() })
	l.Stop()
	if !leader.Running() {
		t.Fatalf("the leader exited with code %d", leader.ExitCode())
	}
	c.AwaitReady(other)
	framework.CheckCount(t, other.Client, key, limit, l.Sum())
	leader.Terminate()
}
