package framework

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/timing"
)

// Process is a child process and its output.
type Process struct {
	T    testing.TB
	Name string
	Cmd  *exec.Cmd
	Out  *Output
	Done chan struct{} // closed when it has ended
}

// Output collects what a process prints. It is safe for concurrent use.
type Output = testenv.Output

// Launch starts limitd in dir. When the test ends, the process is killed, and after a failure its last
// lines are logged under name.
func Launch(t testing.TB, dir, name string, args ...string) *Process {
	t.Helper()
	return LaunchProgram(t, Binary, nil, dir, name, args...)
}

// LaunchProgram is like [Launch] for any program, with env added to the environment.
func LaunchProgram(t testing.TB, bin string, env []string, dir, name string, args ...string) *Process {
	t.Helper()
	p := &Process{T: t, Name: name, Cmd: exec.Command(bin, args...), Out: &Output{}, Done: make(chan struct{})}
	p.Cmd.Env = append(os.Environ(), env...)
	p.Cmd.Dir = dir
	p.Cmd.Stdout, p.Cmd.Stderr = p.Out, p.Out
	if err := p.Cmd.Start(); err != nil {
		t.Fatalf("start %s: %v", name, err)
	}
	go func() {
		p.Cmd.Wait() // how it ended is in ProcessState
		close(p.Done)
	}()
	t.Cleanup(func() {
		if p.Running() {
			p.Kill()
		}
		if testenv.Failed(t) {
			t.Logf("%s printed:\n%s", name, Tail(p.Out.String(), 40))
		}
	})
	return p
}

// Running reports whether the process has not exited yet.
func (p *Process) Running() bool {
	select {
	case <-p.Done:
		return false
	default:
		return true
	}
}

// PID returns the process ID.
func (p *Process) PID() int { return p.Cmd.Process.Pid }

// Kill sends SIGKILL and waits for the process to exit. It may have exited already.
func (p *Process) Kill() {
	p.T.Helper()
	if err := p.Cmd.Process.Signal(os.Kill); err != nil && !errors.Is(err, os.ErrProcessDone) {
		p.T.Errorf("kill -9 %s: %v", p.Name, err)
	}
	<-p.Done
}

// Terminate sends SIGTERM, and checks that the process exits with code 0.
func (p *Process) Terminate() {
	p.T.Helper()
	if err := p.Cmd.Process.Signal(syscall.SIGTERM); err != nil {
		p.T.Errorf("SIGTERM to %s: %v", p.Name, err)
	}
	if code := p.Wait(15 * time.Second); code != 0 {
		p.T.Errorf("%s ended with code %d after SIGTERM", p.Name, code)
	}
}

// Wait waits up to d for the process to exit, and returns its exit code.
func (p *Process) Wait(d time.Duration) int {
	p.T.Helper()
	Eventually(p.T, d, "the end of "+p.Name, func() bool { return !p.Running() })
	return p.ExitCode()
}

// ExitCode returns the code with which the process has exited, or -1 if a signal ended it.
func (p *Process) ExitCode() int { return p.Cmd.ProcessState.ExitCode() }

// RunCLI runs a subcommand of limitd in an empty directory, and returns its output and exit code.
func RunCLI(t testing.TB, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var o, e bytes.Buffer
	cmd := exec.Command(Binary, args...)
	cmd.Stdout, cmd.Stderr = &o, &e
	cmd.Dir = t.TempDir()
	cmd.Run() // the exit code is part of the answer
	return o.String(), e.String(), cmd.ProcessState.ExitCode()
}

// Eventually is like [Poll], but ends the test at the deadline. The message describes the condition
// with what.
func Eventually(t testing.TB, d time.Duration, what string, ok func() bool) {
	t.Helper()
	began := time.Now()
	if !Poll(d, ok) {
		t.Fatalf("not within %v: %s", time.Since(began), what)
	}
}

// Poll reports whether ok became true within d. The machine's stalls extend the deadline.
func Poll(d time.Duration, ok func() bool) bool {
	began := time.Now()
	for !ok() {
		if waited := timing.Since(began); waited.Took > d+20*timing.Machine().Longest(waited) {
			return false
		}
		time.Sleep(20 * time.Millisecond)
	}
	return true
}

// Tail returns the last lines of s.
func Tail(s string, lines int) string {
	all := strings.Split(strings.TrimRight(s, "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// AwaitLog waits until the process has printed text. It fails the test if the process exits without
// doing so.
func (p *Process) AwaitLog(text string) {
	p.T.Helper()
	Eventually(p.T, 2*time.Minute, p.Name+" to print "+text, func() bool {
		running, found := p.Running(), strings.Contains(p.Out.String(), text)
		if !running && !found {
			p.T.Fatalf("%s ended without printing %q", p.Name, text)
		}
		return found
	})
}
