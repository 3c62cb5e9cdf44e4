package proc

import "syscall"

// endWithThread does nothing, because macOS has no signal for the death of a parent.
func endWithThread(*syscall.SysProcAttr) {}
