package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"limitd/proc/nodes"
)

const (
	// roomy is a limit that no round uses up. One unit returns in an hour, so none does in a run.
	roomy, roomyPeriod = 100_000, 3600
	// Of every cycle requests, the last is a pipeline of depth calls.
	cycle, depth = 3, 10
	// generated is how many calls, or pipelines, one run of redis-benchmark makes.
	generated = 20
	// rest is the longest time between two requests of a driver.
	rest = 200 * time.Millisecond
)

// caller is a client that calls through the proxy, where every call must be admitted and charged once.
type caller struct {
	row    *row
	addr   string
	driver *driver // nil for redis-benchmark
	stderr string  // of the driver, once it had connected

	key             string
	admitted, total int // for the key, and for all keys

	requests atomic.Int64 // that were answered
	failed   atomic.Bool

	mu      sync.Mutex
	longest time.Duration
}

// fail records an error, if there is one. The client then makes no more calls.
func (c *caller) fail(when string, err error) {
	if err != nil {
		c.failed.Store(true)
		c.row.fail(proxied, fmt.Errorf("%s: %w", when, err))
	}
}

// connect starts the driver, and makes each kind of request.
func (c *caller) connect(ctx context.Context, dir string) (err error) {
	client := c.row.client
	if !client.generator {
		if c.driver, err = startDriver(client, dir, c.addr, client.as(), "CLIENT_DEFAULTS=1"); err != nil {
			return err
		}
	}
	c.begin("connecting")
	for range cycle {
		if err := c.request(ctx); err != nil {
			return err
		}
	}
	c.takeLongest()
	if client.generator {
		c.row.version, err = benchmarkVersion(ctx)
		return err
	}
	version, err := c.driver.ask("version")
	c.row.version = version.text
	c.stderr = c.driver.said.String()
	return err
}

// begin changes to a new key.
func (c *caller) begin(round string) {
	c.key = slug(round + ":" + c.row.client.name)
	c.admitted = 0
}

// traffic makes requests until stop is set. redis-benchmark does not rest, so that a fault is likely
// to meet a call that has been charged and not yet answered.
func (c *caller) traffic(ctx context.Context, stop *atomic.Bool) error {
	for !stop.Load() && !c.failed.Load() {
		if err := c.request(ctx); err != nil {
			return err
		}
		if c.driver != nil {
			time.Sleep(rand.N(rest))
		}
	}
	return nil
}

// request makes the next call or pipeline.
func (c *caller) request(ctx context.Context) error {
	calls := 1
	if c.requests.Load()%cycle == cycle-1 {
		calls = depth
	}
	var took time.Duration
	var err error
	if c.driver == nil {
		took, err = benchmark(ctx, c.addr, c.row.client.as(), generated*calls, calls, c.command())
		calls *= generated
	} else {
		began := time.Now()
		err = c.ask(calls)
		if calls == 1 || !c.row.client.blindPipe { // such a pipeline starts a new process
			took = time.Since(began)
		}
	}
	c.mu.Lock()
	c.longest = max(c.longest, took)
	c.mu.Unlock()
	if err != nil {
		return err
	}
	c.admitted += calls
	c.total += calls
	c.requests.Add(1)
	return nil
}

func (c *caller) command() []any { return []any{"CL.THROTTLE", c.key, roomy - 1, 1, roomyPeriod} }

// ask has the driver make some calls, and checks their replies.
func (c *caller) ask(calls int) error {
	verb, want := []any{"pipe", calls}, fmt.Sprint(calls, 0, 0)
	switch {
	case calls == 1:
		verb, want = []any{"call"}, fmt.Sprint(0, roomy, roomy-c.admitted-1)
	case c.row.client.blindPipe:
		want = fmt.Sprint("replies ", calls)
	}
	a, err := c.driver.ask(append(verb, c.command()...)...)
	if err != nil {
		return err
	}
	if !a.ok || !strings.HasPrefix(a.text+" ", want+" ") {
		return fmt.Errorf("after %d calls, %v is answered %q, which does not begin with %q%s", c.admitted, verb, a.text, want, c.driver.said)
	}
	return nil
}

// check compares the server's count with the client's. Some clients only log that they had to reconnect.
func (c *caller) check(ctx context.Context, at *nodes.Node) error {
	if c.failed.Load() {
		return nil
	}
	if c.driver != nil && c.driver.said.String() != c.stderr {
		return fmt.Errorf("the client has logged something%s", c.driver.said)
	}
	return left(ctx, at, int64(roomy-c.admitted), append(c.command(), 0)...)
}

// takeLongest returns the time of the longest request since it was last called.
func (c *caller) takeLongest() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	longest := c.longest
	c.longest = 0
	return longest
}
