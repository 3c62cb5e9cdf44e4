//go:build e2e

package e2e

import (
	"strings"
	"syscall"
	"testing"
	"time"
)

const shortRaftTimeouts = "[raft]\nheartbeat = \"500ms\"\nelection = \"500ms\"\nlease = \"500ms\"\n"

// The leader is half of the quorum while a follower hangs. The cluster package tests each
// moment at which the follower can hang, and the other reasons for a transfer.
func TestTransferToAStoppedFollowerKeepsTheQuorum(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, shortRaftTimeouts)
	c.startAll()
	const key, limit = "hung", 1_000_000
	leader := c.leader()
	hung, other := c.others(leader)[0], c.others(leader)[1]
	c.awaitCaughtUp(hung)
	if err := hung.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	refusal := make(chan string, 1)
	go func() {
		_, stderr, _ := limitd(t, "cluster", "transfer", hung.id, "--addr", leader.resp)
		refusal <- stderr
	}()
	time.Sleep(200 * time.Millisecond) // with no new entries, the follower looks caught up
	l := startLoad(t, key, limit, 2, leader.resp, other.resp)
	if stderr := <-refusal; !strings.Contains(stderr, hung.id+" does not answer") {
		t.Errorf("cluster transfer: %q", stderr)
	}
	before := l.answers()
	eventually(t, 20*time.Second, "admissions", func() bool { return l.answers() > before+50 || !leader.running() })
	l.end()
	if !leader.running() {
		t.Fatalf("the leader exited with code %d", leader.exitCode())
	}
	c.awaitDecides(other)
	checkCount(t, other.r, key, limit, l.sum())
	leader.terminate()
}
