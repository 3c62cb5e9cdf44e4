package local

import (
	"os/exec"
	"syscall"
)

// startTied starts cmd so that it cannot outlive this process, in its own process group
// so that Ctrl-C reaches only the supervisor. Call release after cmd has exited.
//
// macOS has no parent-death signal. Instead a shell leads the new group, and kills the
// group when its input, a pipe from this process, closes.
func startTied(cmd *exec.Cmd) (release func(), err error) {
	watchdog := exec.Command("/bin/sh", "-c", "read line; kill -s KILL -- -$$")
	watchdog.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	pipe, err := watchdog.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := watchdog.Start(); err != nil {
		return nil, err
	}
	release = func() {
		pipe.Close()
		watchdog.Wait()
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: watchdog.Process.Pid}
	if err := cmd.Start(); err != nil {
		release()
		return nil, err
	}
	return release, nil
}
