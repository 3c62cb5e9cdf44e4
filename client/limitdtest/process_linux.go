package limitdtest

import (
	"os/exec"
	"syscall"
)

// endWithThread ends the node even if the test crashes or times out, which skips its cleanups.
func endWithThread(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
