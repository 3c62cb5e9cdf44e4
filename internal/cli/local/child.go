package local

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"limitd/internal/client"
	"limitd/internal/config"
	"limitd/internal/service/admin"
)

// child is one node of a local cluster.
type child struct {
	node     config.Node
	file     string        // its configuration
	joins    string        // of a remote node: the address of a voter
	delay    time.Duration // and its round trip
	log      string        // file of its output
	http     string        // its HTTP address, if any
	async    bool
	cmd      *exec.Cmd
	alive    context.Context // ends when cmd exits
	lastPID  atomic.Int64    // awaitAnswer reads it while the node may be started again
	asked    bool            // to stop
	exitSeen bool            // its exit was taken from local.exited
}

// start runs the node. The calling goroutine must keep its thread for as long
// as the child shall live.
func (c *child) start(self string, exited chan<- *child) error {
	log, err := os.OpenFile(c.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("open log of %s: %w", c.node.ID, err)
	}
	defer log.Close() // the child has its own
	cmd := exec.Command(self, c.args(c.file)...)
	cmd.Env, _ = childEnv()
	cmd.Stdout, cmd.Stderr = log, log
	release, err := startTied(cmd)
	if err != nil {
		return fmt.Errorf("start %s: %w", c.node.ID, err)
	}
	alive, died := context.WithCancel(context.Background())
	c.cmd, c.alive = cmd, alive
	c.lastPID.Store(int64(cmd.Process.Pid))
	pidFile := strings.TrimSuffix(c.log, ".log") + ".pid"
	err = os.WriteFile(pidFile, fmt.Appendln(nil, cmd.Process.Pid), 0o600)
	go func() {
		cmd.Wait() // the state it leaves tells more than its error
		os.Remove(pidFile)
		died()
		release()
		exited <- c
	}()
	return err
}

func (c *child) args(file string) []string {
	args := []string{"serve", "--config", file}
	if c.http != "" {
		args = append(args, "--http-listen", c.http)
	}
	if c.async {
		args = append(args, "--durability", "async")
	}
	if c.joins != "" {
		args = append(args, "--join", c.joins, "--non-voter", "--simulate-distance", c.delay.String())
	}
	return append(args, "--node", c.node.ID)
}

// childEnv is the environment without the variables that would override cluster.toml, and their names.
// Those of the log are harmless, and are kept.
func childEnv() (env, dropped []string) {
	drop := []string{config.Variable("join"), config.EnvClusterSecret, config.EnvPasswords}
	for _, s := range config.Settings() {
		if !strings.HasPrefix(s.Key, "log.") {
			drop = append(drop, s.Variables()...)
		}
	}
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); slices.Contains(drop, name) {
			dropped = append(dropped, name)
		} else {
			env = append(env, entry)
		}
	}
	return env, dropped
}

func (c *child) pid() int { return int(c.lastPID.Load()) }

// state of a child whose exit was reported.
func (c *child) state() *os.ProcessState { return c.cmd.ProcessState }

func (c *child) end() string { return c.state().String() }

// decides sends a read, which needs a leader and leaves no trace. It first checks that the
// server is this process's child, because another cluster may have won the race for the port.
func (c *child) decides(ctx context.Context) error {
	asked := client.Client{Addr: c.node.RESP}
	info, err := asked.Call(ctx, client.Timeout, "INFO", "server")
	if err != nil {
		return err
	}
	if !strings.Contains(fmt.Sprint(info), fmt.Sprintf("\nprocess_id:%d\r", c.pid())) {
		return fmt.Errorf("another server is listening on %s", c.node.RESP)
	}
	_, err = asked.Call(ctx, client.Timeout, "EXISTS", admin.ProbeKey)
	return err
}

// awaitAnswer asks the node until it decides.
func (c *child) awaitAnswer(ctx context.Context) error {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		err := c.decides(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-tick.C:
		}
	}
}

// logEnd is the last few lines of the child's log.
func (c *child) logEnd() string {
	text, err := os.ReadFile(c.log)
	if err != nil {
		return err.Error()
	}
	lines := bytes.Split(bytes.TrimSpace(text), []byte("\n"))
	return string(bytes.Join(lines[max(len(lines)-5, 0):], []byte("\n")))
}

// shortPath is path as a person would type it from the working directory, if that is shorter.
func shortPath(path string) string {
	dir, err := os.Getwd()
	if err != nil {
		return path
	}
	rel, err := filepath.Rel(dir, path)
	if err != nil || strings.HasPrefix(rel, "..") {
		return path
	}
	return "." + string(filepath.Separator) + rel
}
