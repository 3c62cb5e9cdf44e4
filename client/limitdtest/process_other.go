//go:build !linux

package limitdtest

import "os/exec"

func endWithThread(*exec.Cmd) {}
