//go:build e2e

package storage

import (
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/nettest"
)

// relayReplies passes one node's connections on, and calls then once a connection has carried some bytes of replies.
func relayReplies(t *testing.T, to string, bytes int, then func()) string {
	return nettest.Start(t, func(front net.Conn) {
		left := bytes
		nettest.Relay(front, to, nil, func(b []byte) ([]byte, bool) {
			if len(b) >= left {
				front.Write(b[:left])
				then()
			}
			left -= len(b)
			return b, left > 0
		})
	})
}

func TestScheduledBackupsKeepTheGoodOnes(t *testing.T) {
	t.Parallel()
	c, dir := framework.StartPatientCluster(t, 3), t.TempDir()
	leader := c.Leader()
	followers := c.Others(leader)
	framework.WantReply(t, leader.Client, "OK", "SET", "large", strings.Repeat("x", 50_000))
	contents := func() map[string]string {
		files := map[string]string{}
		paths, _ := filepath.Glob(dir + "/[^.]*")
		for _, path := range paths {
			files[path] = framework.ReadText(t, path)
		}
		return files
	}
	backUp := func(addresses ...string) string {
		t.Helper()
		stdout, stderr, code := framework.RunCLI(t, "backup", "--dir", dir, "--keep", "2", "--addr", strings.Join(addresses, ","))
		if code != 0 {
			t.Fatalf("exit code %d: %s", code, stderr)
		}
		return strings.TrimSpace(stdout)
	}
	wantFailure := func(want string, args ...string) {
		t.Helper()
		before := contents()
		_, stderr, code := framework.RunCLI(t, append([]string{"backup", "--dir", dir, "--keep", "1", "--addr", leader.Addr}, args...)...)
		if code != 2 || !strings.Contains(stderr, want) || !maps.Equal(before, contents()) {
			t.Errorf("%q: exit code %d, want 2, %q and the same files: %s", args, code, want, stderr)
		}
	}
	wantFiles := func(want ...string) {
		t.Helper()
		if got := slices.Sorted(maps.Keys(contents())); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			t.Fatalf("the directory has\n%q, want\n%q", got, want)
		}
	}

	first := backUp(leader.Addr)
	others := []string{dir + "/manual.snapshot", first + ".gz", dir + "/limitd-00000000-000001-20200101T000000Z.snapshot"}
	for _, path := range others {
		if err := os.WriteFile(path, []byte("mine"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// The first backup was made while the clock was ahead.
	if err := os.Rename(first, first[:strings.LastIndex(first, "-")]+"-20990101T000000Z.snapshot"); err != nil {
		t.Fatal(err)
	}
	second, third := backUp(leader.Addr), backUp(followers[0].Addr)
	wantFiles(append(others, second, third)...)

	broken := relayReplies(t, leader.Addr, 20_000, func() {})
	wantFailure("backup failed after", "--addr", broken)
	wantFailure("--keep must be 1 to", "--keep", "0")
	wantFailure("cannot write to", "--dir", dir+"/absent")

	reached := make(chan struct{})
	stalled := relayReplies(t, leader.Addr, 20_000, func() {
		close(reached)
		<-t.Context().Done()
	})
	running := framework.Launch(t, dir, "backup", "backup", "--dir", dir, "--keep", "1", "--addr", stalled)
	select {
	case <-reached:
	case <-time.After(time.Minute):
		t.Fatal("the download did not start")
	}
	wantFailure("another backup is running")
	running.Kill()
	wantFiles(append(others, second, third)...)

	followers[0].Kill()
	fourth := backUp(followers[0].Addr, relayReplies(t, followers[1].Addr, 20_000, func() {}), followers[1].Addr, leader.Addr)
	wantFiles(append(others, third, fourth)...)
	if partial, _ := filepath.Glob(dir + "/.*partial"); partial != nil {
		t.Errorf("%s remains", partial)
	}

	followers[1].Kill()
	framework.Eventually(t, time.Minute, "the leader to step down", func() bool {
		return !strings.Contains(leader.Client.Info(t.Context(), "raft").Val(), "raft_role:leader")
	})
	wantFailure("none was removed")

	empty := framework.StartPatientCluster(t, 1).Nodes[0].Addr
	backUp(empty)
	wantFiles(append(others, third, fourth, backUp(empty), backUp(empty))...)
}
