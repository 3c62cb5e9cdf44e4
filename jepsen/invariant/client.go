package invariant

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"limitd/jepsen/history"
	"limitd/jepsen/workload"
)

// Clients run the workloads and record their operations.
type Clients struct {
	Seed  uint64
	Dial  func(*rand.Rand) (net.Conn, error) // connects to any node
	Async func(*rand.Rand) (net.Conn, error) // the same, with asynchronous durability
	Now   func() int64                       // ns since the run began
	Pause time.Duration                      // the longest between two turns of a client

	// Proxy and AsyncProxy are Dial and Async through a proxy. Sessions use them always, and other clients sometimes.
	Proxy, AsyncProxy func(*rand.Rand) (net.Conn, error)
	Sessions          int           // of which every third is asynchronous
	Spread            time.Duration // the longest pause before a command of a session

	Ops []Op // may be read when no method runs

	mu       sync.Mutex
	sequence atomic.Int64
}

const (
	clientCount = 3
	firstStream = 7000 // of the seed's random numbers
)

// Run takes turns of all workloads until ctx ends.
func (all *Clients) Run(ctx context.Context) {
	var running sync.WaitGroup
	for i := range clientCount {
		running.Go(func() {
			c := all.client(ctx, i)
			for ; ctx.Err() == nil; c.pause(all.Pause) {
				workloads[c.rng.IntN(len(workloads))](c)
				c.move()
			}
		})
	}
	for i := range all.Sessions {
		running.Go(func() { all.runSession(ctx, i, i%3 == 2) })
	}
	running.Wait()
}

// Finish completes one turn of each workload on a healed cluster, which shows what was lost
// in the last fault.
func (all *Clients) Finish(ctx context.Context) error {
	c := all.client(ctx, clientCount)
	defer c.move()
	for _, turn := range workloads {
		for ; !turn(c); c.move() {
			if c.pause(200 * time.Millisecond); ctx.Err() != nil {
				last := all.Ops[len(all.Ops)-1]
				return fmt.Errorf("the healed cluster does not complete a workload: %v %s", last, last.Error)
			}
		}
	}
	return nil
}

type client struct {
	all     *Clients
	ctx     context.Context
	rng     *rand.Rand
	conn    net.Conn // nil: the next command connects
	session workload.Session
	reader  reader
	async   bool // an operation is ok only once WAITAOF has confirmed it

	sent int64 // when the last command was sent; 0: the run ended first

	// These are set for a session.
	dial   func(*rand.Rand) (net.Conn, error)
	spread time.Duration
}

func (all *Clients) client(ctx context.Context, i int) *client {
	return &client{all: all, ctx: ctx, rng: rand.New(rand.NewPCG(all.Seed, firstStream+uint64(i)))}
}

// beside runs fn concurrently on another connection.
func (c *client) beside(fn func(*client)) (wait func()) {
	other := c.all.client(c.ctx, c.rng.Int())
	var running sync.WaitGroup
	running.Go(func() {
		fn(other)
		other.move()
	})
	return running.Wait
}

// writeBeside is beside for writes. Half of them are asynchronous.
func (c *client) writeBeside(fn func(*client)) (wait func()) {
	return c.beside(func(other *client) {
		other.async = other.rng.IntN(2) == 0
		fn(other)
	})
}

// committed reports whether WAITAOF confirms the connection's writes.
func (c *client) committed() bool {
	reply, _, err := c.send(command("WAITAOF 1 0 1500"))
	return err == nil && numbers(reply)[0] == 1
}

func (c *client) pause(most time.Duration) {
	select {
	case <-c.ctx.Done():
	case <-time.After(time.Duration(c.rng.Int64N(int64(most)))):
	}
}

// move closes the connection, so that the next command goes to a random node.
func (c *client) move() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// unique returns a number that the run has not used, and that is large enough for a limit.
func (c *client) unique() string { return strconv.FormatInt(1e6+c.all.sequence.Add(1), 10) }

// send runs commands of which only the last can change state, and returns its reply.
func (c *client) send(cmds ...[]string) (reply any, t history.Type, err error) {
	if err := c.ctx.Err(); err != nil {
		c.sent = 0
		return nil, history.Fail, err
	}
	if c.conn == nil {
		c.sent = c.all.Now()
		conn, err := c.connect()
		if err != nil {
			return nil, history.Fail, err
		}
		c.conn, c.session = conn, workload.NewSession(conn)
		cmds = append([][]string{{"SELECT", strconv.Itoa(Database)}}, cmds...)
	}
	for i, cmd := range cmds {
		if c.spread > 0 {
			c.pause(c.spread)
		}
		c.sent = c.all.Now()
		if reply, t, err = c.session.Do(cmd...); err != nil {
			if c.move(); i < len(cmds)-1 {
				t = history.Fail
			}
			break
		}
	}
	return reply, t, err
}

// connect dials a random node, or one time in four the proxy.
func (c *client) connect() (net.Conn, error) {
	if c.dial != nil {
		return c.dial(c.rng)
	}
	direct, proxied := c.all.Dial, c.all.Proxy
	if c.async {
		direct, proxied = c.all.Async, c.all.AsyncProxy
	}
	if c.rng.IntN(4) == 0 {
		return proxied(c.rng)
	}
	return direct(c.rng)
}

// do sends and records an operation whose reply has at least so many numbers.
func (c *client) do(f, name string, least int, cmds ...[]string) Op {
	return c.record(f, name, least, numbers, cmds...)
}

// record is do with another way to find the numbers in a reply.
func (c *client) record(f, name string, least int, values func(any) []int64, cmds ...[]string) Op {
	o := Op{F: f, Name: name, From: c.all.sequence.Add(1)}
	reply, t, err := c.send(cmds...)
	o.Sent = c.sent
	switch o.Type, o.Values = t, values(reply); {
	case err != nil:
		o.Error = err.Error()
	case reply == nil: // an aborted transaction
		o.Type = history.Fail
	case len(o.Values) < least: // errors within a transaction
		o.Type, o.Error = history.Info, fmt.Sprint(reply)
	case c.async && !c.committed():
		o.Type, o.Error = history.Info, "not confirmed by WAITAOF"
	}
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	o.To, o.Time = c.all.sequence.Add(1), c.all.Now()
	c.all.Ops = append(c.all.Ops, o)
	return o
}

// numbers flattens a reply to its integers and the strings that spell one.
func numbers(reply any) (all []int64) {
	switch v := reply.(type) {
	case int64:
		return []int64{v}
	case string:
		if n, err := strconv.ParseInt(v, 10, 64); err == nil {
			return []int64{n}
		}
	case []any:
		for _, item := range v {
			all = append(all, numbers(item)...)
		}
	}
	return all
}
