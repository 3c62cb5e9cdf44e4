// Package limitdtest runs `limitd dev` for the tests of an application. The node is the real engine,
// with a clock that moves only when the test advances it.
package limitdtest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"limitd/client"
	"limitd/internal/base/redisclient"
)

// patience bounds the start of a node, each command, and the wait for commits.
const patience = 30 * time.Second

// Options configure a [Node].
type Options struct {
	Policy    string // a file or directory to load
	RealClock bool   // let time pass by itself; Advance then fails
}

// Node is a running `limitd dev`. Its methods fail the test on an error.
type Node struct {
	Addr, URL, GRPC string // of RESP, HTTP and gRPC
	Client          *client.Client

	t    testing.TB
	raw  *redisclient.Client
	kill func()

	mu      sync.Mutex
	clients []*client.Client
}

// Start runs the program in $LIMITD_BIN, or else limitd from the PATH, until the test ends.
func Start(t testing.TB, o Options) *Node {
	t.Helper()
	program, err := exec.LookPath(cmp.Or(os.Getenv("LIMITD_BIN"), "limitd"))
	if err != nil {
		t.Fatalf("limitdtest: put limitd on the PATH, or its path in LIMITD_BIN: %v", err)
	}
	args := []string{"dev", "--port", "0", "--json"}
	if !o.RealClock {
		args = append(args, "--clock", "manual")
	}
	if o.Policy != "" {
		args = append(args, "--policy", o.Policy)
	}
	n := &Node{t: t}
	if err := n.launch(program, args); err != nil {
		t.Fatalf("limitdtest: %s dev did not start: %v", program, err)
	}
	n.raw = redisclient.New(redisclient.Options{Addr: n.Addr, MaxRetries: -1, ReadTimeout: patience})
	t.Cleanup(n.Stop)
	n.Client = n.NewClient(client.Options{})
	return n
}

func (n *Node) launch(program string, args []string) error {
	printed, stdout, err := os.Pipe()
	if err != nil {
		return err
	}
	defer printed.Close()
	ctx, cancel := context.WithCancel(context.Background())
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = stdout, &stderr, time.Second
	endWithThread(cmd)
	ended := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Run()
		stdout.Close()
		ended <- err
	}()
	end := sync.OnceValue(func() error { cancel(); return <-ended })
	n.kill = func() { end() }
	defer time.AfterFunc(patience, n.kill).Stop()

	var addresses struct{ RESP, HTTP, GRPC string }
	if json.NewDecoder(printed).Decode(&addresses) != nil {
		err := end()
		return fmt.Errorf("%v: %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	n.Addr, n.URL, n.GRPC = addresses.RESP, addresses.HTTP, addresses.GRPC
	return nil
}

// NewClient returns a further client of the node, which sets its Addrs.
func (n *Node) NewClient(o client.Options) *client.Client {
	n.t.Helper()
	o.Addrs = []string{n.Addr}
	c, err := client.New(o)
	if err != nil {
		n.t.Fatal(err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clients = append(n.clients, c)
	return c
}

func (n *Node) allClients() []*client.Client {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.clients)
}

func (n *Node) do(args ...any) any {
	n.t.Helper()
	reply, err := n.raw.Do(context.Background(), args...).Result()
	if err != nil {
		n.t.Fatalf("limitdtest: %v: %v", args[0], err)
	}
	return reply
}

// Load replaces the policy document with a file.
func (n *Node) Load(file string) {
	n.t.Helper()
	document, err := os.ReadFile(file)
	if err != nil {
		n.t.Fatalf("limitdtest: %v", err)
	}
	n.do("RL.POLICY", "SET", document)
}

// Now returns the node's date and time.
func (n *Node) Now() time.Time {
	n.t.Helper()
	clock := n.do("RL.TIME").([]any)
	return time.UnixMilli(clock[0].(int64) + clock[1].(int64)).UTC()
}

// Advance moves the clock by d, rounded up to a millisecond. It first waits for the commits that the node's clients are sending.
func (n *Node) Advance(d time.Duration) {
	n.t.Helper()
	if d < 0 {
		n.t.Fatalf("limitdtest: the clock cannot go back by %v", -d)
	}
	deadline := time.Now().Add(patience)
	for slices.ContainsFunc(n.allClients(), func(c *client.Client) bool { return c.Stats().PendingCommits > 0 }) {
		if time.Now().After(deadline) {
			n.t.Fatalf("limitdtest: a commit has had no answer for %v", patience)
		}
		time.Sleep(time.Millisecond)
	}
	if d > 0 {
		n.do("RL.TIME", "ADVANCE", fmt.Sprintf("%dms", (d-1).Milliseconds()+1))
	}
}

// AdvanceTo is Advance up to a date.
func (n *Node) AdvanceTo(date time.Time) {
	n.t.Helper()
	n.Advance(date.Sub(n.Now()))
}

// Stop closes the clients and ends the node before the test does.
func (n *Node) Stop() {
	for _, c := range n.allClients() {
		c.Close()
	}
	n.raw.Close()
	n.kill()
}
