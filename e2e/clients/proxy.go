package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"limitd/internal/testutil/launch"
	"limitd/proc"
	"limitd/proc/nodes"
)

// faultTime is how long a fault lasts after the other nodes have a leader. It exceeds Raft's timers,
// so that a node that is cut off notices.
const faultTime = 2 * time.Second

// fault is a way in which a node fails, and its repair.
type fault struct {
	name       string
	begin, end func(*nodes.Node) error
}

func (c cluster) faults(ctx context.Context) []fault {
	start := func(*nodes.Node) error { return c.Launch() }
	heal := func(*nodes.Node) error { return reconnect(ctx) }
	signal := func(sig syscall.Signal) func(*nodes.Node) error {
		return func(n *nodes.Node) error { return n.Proc.Signal(sig) }
	}
	return []fault{
		{"killed", (*nodes.Node).Kill, start},
		{"stopped", signal(syscall.SIGSTOP), signal(syscall.SIGCONT)},
		{"cut off", func(n *nodes.Node) error { return c.cutOff(ctx, n, n.Peer, n.Addr) }, heal},
		{"cut off from its peers", func(n *nodes.Node) error { return c.cutOff(ctx, n, n.Peer) }, heal},
		{"restarted", (*nodes.Node).Stop, start},
	}
}

// proxyRun is all clients calling one `limitd proxy`.
type proxyRun struct {
	m       *matrix
	c       cluster
	proxy   *launch.Proxy
	callers []*caller
}

// throughProxy applies each fault to each node: to two as the leader, and to one as a follower.
func (m *matrix) throughProxy(ctx context.Context, c cluster) (err error) {
	p, err := m.startProxy(ctx, c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.stop()) }()
	p.connect(ctx)
	for k, f := range c.faults(ctx) {
		for i, n := range c.Nodes {
			leader := n
			if i == k%len(c.Nodes) {
				leader = c.Other(n)
			}
			if err := c.transfer(ctx, leader); err != nil {
				return err
			}
			if err := p.round(ctx, f, n, n == leader); err != nil {
				return fmt.Errorf("%s %s: %w", n.ID, f.name, err)
			}
		}
	}
	return p.checkMetrics(ctx)
}

func (m *matrix) startProxy(ctx context.Context, c cluster) (*proxyRun, error) {
	var addrs []string
	for _, n := range c.Nodes {
		addrs = append(addrs, n.Addr)
	}
	proxy, err := launch.StartProxy(ctx, m.limitd, filepath.Join(c.Dir, "proxy.log"), addrs)
	return &proxyRun{m: m, c: c, proxy: proxy}, err
}

func (p *proxyRun) stop() error {
	for _, c := range p.callers {
		if c.driver != nil {
			c.driver.stop()
		}
	}
	return p.proxy.Stop()
}

// connect starts the clients. Their first calls are not timed, because they include a runtime's start.
func (p *proxyRun) connect(ctx context.Context) {
	for _, r := range p.m.rows {
		c := &caller{row: r, addr: p.proxy.Addr}
		p.callers = append(p.callers, c)
		c.fail("connecting", c.connect(ctx, p.m.dir))
	}
}

// round has all clients call new keys before, during and after one fault, and compares the counts.
func (p *proxyRun) round(ctx context.Context, f fault, n *nodes.Node, leads bool) error {
	what := fmt.Sprintf("follower %s %s", n.ID, f.name)
	if leads {
		what = fmt.Sprintf("leader %s %s", n.ID, f.name)
	}
	var stop atomic.Bool
	var wg sync.WaitGroup
	for _, c := range p.callers {
		c.begin(what)
		wg.Go(func() { c.fail(what, c.traffic(ctx, &stop)) })
	}
	pauses, err := p.disturb(ctx, f, n)
	stop.Store(true)
	wg.Wait()
	if err != nil {
		return err
	}
	for _, c := range p.callers {
		c.fail(what, c.check(ctx, n))
	}
	p.m.note(fmt.Sprintf("%s; longest call before %v, during %v, after %v", what, pauses[0], pauses[1], pauses[2]))
	p.m.notePause(f.name, max(pauses[1].took, pauses[2].took))
	return nil
}

// disturb returns the longest call before the fault, during it, and after its repair.
func (p *proxyRun) disturb(ctx context.Context, f fault, n *nodes.Node) (pauses []pause, err error) {
	others := &nodes.Cluster{Nodes: slices.DeleteFunc(slices.Clone(p.c.Nodes), func(o *nodes.Node) bool { return o == n })}
	before := func() error { return nil }
	during := func() error {
		// The slowest client has just been answered. The fault should meet its next request.
		time.Sleep(rest/2 + rand.N(rest))
		if err := f.begin(n); err != nil {
			return err
		}
		if err := others.AwaitAnswers(ctx); err != nil {
			return err
		}
		time.Sleep(faultTime)
		return nil
	}
	after := func() error {
		if err := f.end(n); err != nil {
			return err
		}
		return p.c.AwaitAnswers(ctx)
	}
	for _, phase := range []func() error{before, during, after} {
		if err := phase(); err != nil {
			return nil, err
		}
		if err := p.awaitCalls(ctx); err != nil {
			return nil, err
		}
		pauses = append(pauses, p.takeLongest())
	}
	return pauses, nil
}

// awaitCalls waits until every client that has not failed has begun and finished a request.
func (p *proxyRun) awaitCalls(ctx context.Context) error {
	goals := map[*caller]int64{}
	for _, c := range p.callers {
		goals[c] = c.requests.Load() + 2 // one may be under way
	}
	return proc.Await(ctx, "the clients make no progress", 2*recovery, func(context.Context) error {
		for c, goal := range goals {
			if !c.failed.Load() && c.requests.Load() < goal {
				return fmt.Errorf("%s waits", c.row.client.name)
			}
		}
		return nil
	}, p.proxy.Process)
}

// pause is the longest call of some period.
type pause struct {
	took   time.Duration
	client string
}

func (p pause) String() string { return fmt.Sprintf("%.2f s (%s)", p.took.Seconds(), p.client) }

// takeLongest returns the longest call since it was last called.
func (p *proxyRun) takeLongest() (longest pause) {
	for _, c := range p.callers {
		if took := c.takeLongest(); took > longest.took {
			longest = pause{took, c.row.client.name}
		}
	}
	return longest
}

// checkMetrics fails if the faults met no call in flight, or if the proxy has sent an error, which
// a client may have hidden by a retry.
func (p *proxyRun) checkMetrics(ctx context.Context) error {
	text, err := p.proxy.Get("/metrics")
	if err != nil {
		return err
	}
	resends, err := sumOf(text, "limitd_proxy_resends_total")
	if err != nil {
		return err
	}
	failed, err := sumOf(text, "limitd_proxy_failed_commands_total")
	if err != nil {
		return err
	}
	var calls int
	for _, c := range p.callers {
		calls += c.total
	}
	p.m.note(fmt.Sprintf("%d calls through the proxy, which resent %.0f batches", calls, resends))
	if resends == 0 || failed > 0 {
		p.m.proxyErr = fmt.Errorf("it resent %.0f batches and failed %.0f commands; expected some and none", resends, failed)
	}
	return nil
}

// sumOf adds up the series of a metric.
func sumOf(metrics, name string) (sum float64, err error) {
	err = fmt.Errorf("the proxy has no metric %s", name)
	for line := range strings.Lines(metrics) {
		if fields := strings.Fields(line); strings.HasPrefix(line, name) {
			var value float64
			if value, err = strconv.ParseFloat(fields[len(fields)-1], 64); err != nil {
				return 0, err
			}
			sum += value
		}
	}
	return sum, err
}
