package proc

import "syscall"

// endWithThread has the kernel kill the process when the thread that started it ends.
func endWithThread(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }
