//go:build linux && kubernetes

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// run runs a program, and returns its output as part of an error.
func run(ctx context.Context, argv ...string) error {
	if out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(argv, " "), err, out)
	}
	return nil
}

// runAll runs commands until one fails. Their arguments are separated by spaces.
func runAll(lines ...string) error {
	for _, line := range lines {
		if err := run(context.Background(), strings.Fields(line)...); err != nil {
			return err
		}
	}
	return nil
}

// daemon starts a program that runs until its PID namespace ends, and logs to a file in dir.
func daemon(dir, line string) error {
	argv := strings.Fields(line)
	log, err := os.Create(filepath.Join(dir, filepath.Base(argv[0])+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir = dir
	cmd.Stdout, cmd.Stderr = log, log
	return cmd.Start()
}

// poll repeats try until it succeeds, or returns its last error.
func poll(timeout time.Duration, try func() error) error {
	for end := time.Now().Add(timeout); ; time.Sleep(500 * time.Millisecond) {
		if err := try(); err == nil || time.Now().After(end) {
			return err
		}
	}
}

func writeFiles(dir string, files map[string]string) error {
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			return err
		}
	}
	return nil
}

// startIsolated starts cmd as the first process of new namespaces, so that killing it ends all
// that it has started and mounted. The process waits in enterIsolated until prepare has returned.
func startIsolated(cmd *exec.Cmd, prepare func(pid int) error) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC,
		Pdeathsig:  syscall.SIGKILL,
	}
	gate, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	defer gate.Close()
	if err := cmd.Start(); err != nil {
		return err
	}
	if err := prepare(cmd.Process.Pid); err != nil {
		cmd.Process.Kill()
		cmd.Wait()
		return err
	}
	return nil
}

func enterIsolated() error {
	if os.Getpid() != 1 {
		return fmt.Errorf("%s is set outside a sandbox", roleEnv)
	}
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		return err
	}
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make the mounts private: %w", err)
	}
	return runAll("mount -n -t proc proc /proc", "mount -n -t tmpfs tmpfs /run", "ip link set lo up", "sysctl -w net.ipv4.ip_forward=1")
}
