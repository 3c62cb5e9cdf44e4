package diskfault

import (
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"limitd/internal/testutil/testenv"
)

// Inject makes system calls of a process fail or wait, until undo or the end of the process. The fault has the
// syntax of strace(1), as in "fdatasync:error=EIO:when=1". Unless file is "", only the calls on that file count.
func Inject(pid int, file, fault string) (undo func(), err error) {
	calls, _, _ := strings.Cut(fault, ":")
	cmd := exec.Command("strace", "-f", "-o", "/dev/null", "-p", fmt.Sprint(pid), "-e", "trace="+calls, "-e", "inject="+fault)
	if file != "" {
		cmd.Args = append(cmd.Args, "-P", file)
	}
	var said testenv.Output
	cmd.Stderr = &said
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for len(ended) == 0 && !strings.Contains(said.String(), "attached") {
		time.Sleep(time.Millisecond)
	}
	if !strings.Contains(said.String(), "attached") {
		return nil, fmt.Errorf("strace of process %d: %v: %s", pid, <-ended, &said)
	}
	return sync.OnceFunc(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		kill := time.AfterFunc(time.Second, func() { cmd.Process.Kill() }) // strace can miss the first signal
		defer kill.Stop()
		<-ended
	}), nil
}
