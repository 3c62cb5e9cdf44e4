//go:build e2e

package storage

import (
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// inject makes a system call on one file of a running node fail, until undo or
// until the node has ended. fault is what strace(1) calls an injection:
// "fdatasync:error=EIO:when=1" fails the first one of each thread.
func inject(t testing.TB, nd *framework.Node, file, fault string) (undo func()) {
	t.Helper()
	call, _, _ := strings.Cut(fault, ":")
	cmd := exec.Command(testenv.Program(t, "strace"), "-f", "-o", "/dev/null", "-p", fmt.Sprint(nd.PID()),
		"-P", filepath.Join(nd.DataDir, file), "-e", "trace="+call, "-e", "inject="+fault)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM} // then it lets the node go
	said, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	words := make([]byte, 0, 1<<10)
	for !strings.Contains(string(words), "attached") {
		some := make([]byte, 1<<10)
		n, err := said.Read(some)
		if words = append(words, some[:n]...); err != nil {
			cmd.Wait()
			if strings.Contains(string(words), "Operation not permitted") {
				testenv.Missing(t, "needs permission to trace another process: %s", words)
			}
			t.Fatalf("strace of %s: %s (%v)", nd.ID, words, err)
		}
	}
	go io.Copy(io.Discard, said)
	ended := make(chan struct{})
	go func() {
		cmd.Wait()
		close(ended)
	}()
	undo = sync.OnceFunc(func() {
		cmd.Process.Signal(syscall.SIGTERM) // it may have ended with the node
		select {
		case <-ended:
		case <-time.After(2 * time.Second): // a signal in the moment before it waits for the node is lost on it
			cmd.Process.Kill()
			<-ended
		}
	})
	t.Cleanup(undo)
	return undo
}

// stopsItself waits until a node has stopped by itself, and checks that its last
// line says why.
func stopsItself(t testing.TB, nd *framework.Node, words ...string) {
	t.Helper()
	if code := nd.Wait(20 * time.Second); code != 3 {
		t.Errorf("%s ended with code %d, want 3", nd.ID, code)
	}
	last := framework.Tail(nd.Out.String(), 1)
	for _, w := range append(words, "limitd: this node has stopped itself: ") {
		if !strings.Contains(last, w) {
			t.Errorf("the last line of %s does not say %q: %s", nd.ID, w, last)
		}
	}
}
