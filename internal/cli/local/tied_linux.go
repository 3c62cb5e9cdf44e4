package local

import (
	"os/exec"
	"syscall"
)

// startTied starts cmd so that it cannot outlive this process, in its own process group
// so that Ctrl-C reaches only the supervisor. Call release after cmd has exited.
func startTied(cmd *exec.Cmd) (release func(), err error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	return func() {}, cmd.Start()
}
