// Package testserver gives the tests of package client a real server, which they must not import:
// `go mod tidy` would add its dependencies to every module that uses the client.
//
// The server runs in a child process, the program in the directory serve. It has the real limiter
// and RESP front end, without Raft or a disk, and a clock that moves only when a test advances it.
package testserver

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/rpc"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/testutil/nettest"
)

const program = "limitd/client/internal/testserver/serve"

// Config changes the limiter's defaults, where a field is not zero.
type Config struct {
	MaxIDs int
	IDTTL  time.Duration
}

// Started is the child's description of a new cluster.
type Started struct {
	Addr     string
	Time     time.Time
	Policies string
}

// State is what a test controls of the cluster at Addr.
type State struct {
	Addr    string
	Elapsed time.Duration
	Down    bool
}

// Pipes joins the two directions between the tests and the child.
type Pipes struct {
	io.Reader
	io.WriteCloser
}

// Process is the child. It ends with its standard input, and so cannot outlive the tests.
type Process struct {
	cmd *exec.Cmd
	rpc *rpc.Client
}

// Shared returns the child that all tests share. The first call compiles and starts it.
var Shared = sync.OnceValues(start)

func start() (*Process, error) {
	cmd := exec.Command("go", "run", program)
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", program, err)
	}
	return &Process{cmd, rpc.NewClient(Pipes{out, in})}, nil
}

// Stop ends the child and its clusters.
func (p *Process) Stop() error { return errors.Join(p.rpc.Close(), p.cmd.Wait()) }

// WatchSources makes Go's test cache run the tests again after a change to the server. The cache
// notes only the files that are opened while a test runs, so TestMain cannot call this.
var WatchSources = sync.OnceValue(func() error {
	dirs, err := exec.Command("go", "list", "-deps", "-f", "{{if and .Module .Module.Main}}{{.Dir}}{{end}}", program).Output()
	if err != nil {
		return fmt.Errorf("list the packages of %s: %w", program, err)
	}
	for dir := range strings.Lines(string(dirs)) {
		if _, err := os.ReadDir(strings.TrimSpace(dir)); err != nil {
			return err
		}
	}
	return nil
})

// RefillInterval returns the time in which the server refills one unit of a limit.
func (p *Process) RefillInterval(limit string) (interval time.Duration, err error) {
	err = p.rpc.Call("Server.RefillInterval", limit, &interval)
	return interval, err
}

// Cluster is an empty cluster in the child. Simulations move its clock far more often than they
// call it, so its state is kept here, and sent to the child ahead of the next command.
type Cluster struct {
	Policies string      // the document of the example policies, which is not loaded
	Down     atomic.Bool // there is no quorum

	process *Process
	addr    string
	start   time.Time
	elapsed atomic.Int64

	mu   sync.Mutex
	sent State
}

// NewCluster starts a cluster, which clients reach through [Cluster.Serve].
func (p *Process) NewCluster(config Config) (*Cluster, error) {
	var s Started
	if err := p.rpc.Call("Server.Start", config, &s); err != nil {
		return nil, fmt.Errorf("start a cluster in %s: %w", program, err)
	}
	return &Cluster{Policies: s.Policies, process: p, addr: s.Addr, start: s.Time}, nil
}

// Close stops the cluster.
func (c *Cluster) Close() error { return c.process.rpc.Call("Server.Stop", c.addr, nil) }

// Advance moves cluster time.
func (c *Cluster) Advance(d time.Duration) { c.elapsed.Add(int64(d)) }

// Elapsed is how far cluster time has moved.
func (c *Cluster) Elapsed() time.Duration { return time.Duration(c.elapsed.Load()) }

// Now is cluster time.
func (c *Cluster) Now() time.Time { return c.start.Add(c.Elapsed()) }

// Sweep removes what has expired.
func (c *Cluster) Sweep() error {
	if err := c.sendState(); err != nil {
		return err
	}
	return c.process.rpc.Call("Server.Sweep", c.addr, nil)
}

func (c *Cluster) sendState() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := State{Addr: c.addr, Elapsed: c.Elapsed(), Down: c.Down.Load()}
	if state == c.sent {
		return nil
	}
	c.sent = state
	return c.process.rpc.Call("Server.Set", state, nil)
}

// Serve relays connections to the leader until ln is closed.
func (c *Cluster) Serve(ln net.Listener) {
	nettest.Serve(ln, func(client net.Conn) {
		nettest.Relay(client, c.addr, func(b []byte) ([]byte, bool) { return b, c.sendState() == nil }, nil)
	})
}

// LossyConn is a server's connection that breaks in place of the next decision, once Lose is set.
type LossyConn struct {
	net.Conn
	Lose *atomic.Bool
}

func (c LossyConn) Write(p []byte) (int, error) {
	if _, first, _ := bytes.Cut(p, []byte("\n")); bytes.HasPrefix(first, []byte(":")) && c.Lose.Swap(false) {
		c.Close()
	}
	return c.Conn.Write(p)
}
