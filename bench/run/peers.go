package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"limitd/bench/load"
	"limitd/proc"
)

// toolTime bounds the build of a program, with its modules fetched and compiled for the first time.
const toolTime = 20 * time.Minute

// missing says that a row cannot be measured, as something is not on this machine.
type missing string

func (m missing) Error() string { return string(m) }

// peer is what runs beside limitd while its row is measured.
type peer struct {
	addr  string
	procs []*proc.Process
}

func (p *peer) stop() error { return proc.StopAll(p.procs...) }

// starter starts a peer; a missing error says what it lacks.
type starter func(ctx context.Context, e *env) (*peer, error)

// tool builds a program of a module below bench, once in a run.
func (e *env) tool(ctx context.Context, name, module, pkg string) (string, error) {
	program := filepath.Join(e.dir, "peer-"+name)
	if e.tools[name] {
		return program, nil
	}
	fmt.Printf("\nbuilding %s in bench/%s (minutes, the first time)\n", pkg, module)
	ctx, cancel := context.WithTimeout(ctx, toolTime)
	defer cancel()
	out, err := exec.CommandContext(ctx, "go", "-C", filepath.Join("bench", module), "build", "-o", program, pkg).CombinedOutput()
	if ctx.Err() != nil {
		return "", fmt.Errorf("build %s: %w", pkg, ctx.Err())
	}
	if err != nil {
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		return "", missing(fmt.Sprintf("%s could not be built: %s (%v); `go -C bench/%s mod download` fetches what it needs", pkg, lines[len(lines)-1], err, module))
	}
	if e.tools == nil {
		e.tools = map[string]bool{}
	}
	e.tools[name] = true
	return program, nil
}

// loader is the program that asks peers.
func (e *env) loader(ctx context.Context) (string, error) {
	return e.tool(ctx, "load", ".", "./peers/load")
}

// counted is what bench/peers/load prints.
type counted struct {
	Rate                    float64
	Allowed, Denied, Errors int64
	FirstError              string        `json:"first_error"`
	P99                     time.Duration `json:"p99_ns"`
}

// check makes sure that all calls were admitted.
func (c *counted) check() error {
	if c.Allowed == 0 || c.Denied > 0 {
		return fmt.Errorf("%d calls were allowed and %d denied", c.Allowed, c.Denied)
	}
	return nil
}

// drivePeer sends gRPC calls that must be answered without an error. The load is that of a few
// gateways, at which the p99 is not mostly queueing.
func (e *env) drivePeer(ctx context.Context, addr string) (*counted, error) {
	ctx, cancel := context.WithTimeout(ctx, loadPatience)
	defer cancel()
	program, err := e.loader(ctx)
	if err != nil {
		return nil, err
	}
	span := e.plan(load.Plan{})
	cmd := exec.CommandContext(ctx, program, "-addrs", addr, "-clients", "50", "-conns", "5", "-keys", strconv.Itoa(workloadKeys),
		"-name", "admitted", "-warmup", span.Warmup.String(), "-time", span.Time.String())
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	var out []byte
	ended := make(chan error)
	go func() { // not on main's thread: it has the time slices of the load on limitd
		var err error
		out, err = cmd.Output()
		ended <- err
	}()
	if err := <-ended; err != nil {
		return nil, fmt.Errorf("load on %s: %w: %s", addr, err, strings.TrimSpace(stderr.String()))
	}
	c := &counted{}
	if err := json.Unmarshal(out, c); err != nil {
		return nil, fmt.Errorf("load on %s printed %q: %w", addr, out, err)
	}
	if c.Errors > 0 {
		return nil, fmt.Errorf("%d of %d calls of %s failed: %s", c.Errors, c.Errors+c.Allowed+c.Denied, addr, c.FirstError)
	}
	return c, nil
}

// installed finds a program, or says how to install it.
func installed(program, install string) error {
	if _, err := exec.LookPath(program); err != nil {
		return missing(fmt.Sprintf("%s is not there: %s", program, install))
	}
	return nil
}
