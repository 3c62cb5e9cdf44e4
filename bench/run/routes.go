package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"limitd/bench"
	"limitd/bench/load"
	"limitd/proc"
	"limitd/proc/nodes"
)

// workload is a load of admissions, and the durability of the nodes that serve it.
type workload struct {
	conns    int
	pipeline int // 0: one call at a time
	async    bool
	follower bool    // ask a follower, not the leader
	script   bool    // limitd runs the baseline's script, not CL.THROTTLE
	proxy    bool    // call through `limitd proxy`
	rate     float64 // calls per second in all; 0: as fast as they are answered
}

func (w workload) proxied() workload {
	w.proxy = true
	return w
}

func (w workload) at(rate float64) workload {
	w.rate = rate
	return w
}

func (w workload) String() string {
	name := "sync"
	if w.async {
		name = "async"
	}
	if w.script {
		name += " script"
	}
	if w.follower {
		name += " at a follower"
	}
	if w.rate > 0 {
		return name + ", " + thousands(w.rate) + " calls/s"
	}
	if w.pipeline > 0 {
		return name + ", pipelined"
	}
	return name + ", " + callerCount(w.conns)
}

func callerCount(n int) string {
	if n == 1 {
		return "1 caller"
	}
	return fmt.Sprint(n, " callers")
}

func (w workload) config(program string) nodes.Config {
	if w.async {
		return nodes.Config{Program: program, Args: func(*nodes.Node) []string { return asyncFlags }}
	}
	return nodes.Config{Program: program}
}

// plan sends the workload to addr. call is the words before the key.
func (w workload) plan(addr string, call ...string) load.Plan {
	next := command{before: call, after: words(withRoom), keys: workloadKeys}.next()
	return load.Plan{Addrs: []string{addr}, Conns: w.conns, Pipeline: w.pipeline, Rate: w.rate, Next: next}
}

// route runs one short round of a workload on one side of a comparison.
type route func(context.Context, *serverRuns) error

// alternate runs short rounds on two routes, after one that warms them up. They take turns at going first.
func (e *env) alternate(ctx context.Context, ours, theirs route) (*comparison, error) {
	if err := errors.Join(ours(ctx, &serverRuns{}), theirs(ctx, &serverRuns{})); err != nil {
		return nil, err
	}
	routes := [2]route{ours, theirs}
	var runs [2]serverRuns
	for round := range e.rounds * shortRounds {
		for _, i := range []int{round % 2, 1 - round%2} {
			if err := routes[i](ctx, &runs[i]); err != nil {
				return nil, err
			}
		}
	}
	return &comparison{runs[0], runs[1]}, nil
}

// toRedis is the route to Redis servers, the first of which is the primary.
func (e *env) toRedis(p load.Plan, servers ...*proc.Process) route {
	return func(ctx context.Context, runs *serverRuns) error {
		return runs.measure(ctx, e.short(p), servers[0], servers)
	}
}

// withRoute runs use with the route to c, and starts a proxy if the workload has one.
func (e *env) withRoute(ctx context.Context, w workload, c *nodes.Cluster, use func(route) error) error {
	if !w.proxy {
		return use(e.toCluster(w, c, nil))
	}
	return withProxy(ctx, c, func(f *front) error { return use(e.toCluster(w, c, f)) })
}

// toCluster is the route to a cluster. proxy may be nil.
func (e *env) toCluster(w workload, c *nodes.Cluster, proxy *front) route {
	return func(ctx context.Context, runs *serverRuns) error {
		leader, err := c.AwaitReady(ctx)
		if err != nil {
			return err
		}
		addr := leader.Addr
		servers := c.Procs()
		if proxy != nil {
			addr = proxy.addr
			servers = append(servers, proxy.proc)
		} else if w.follower {
			addr = c.Other(leader).Addr
		}
		call := []string{"CL.THROTTLE"}
		if w.script {
			call = e.baseline.call()
			if err := leader.Client.ScriptLoad(ctx, bench.GCRA).Err(); err != nil {
				return err
			}
		}
		run := func() error { return runs.measure(ctx, e.short(w.plan(addr, call...)), leader.Proc, servers) }
		if w.async {
			_, err = answeredEarly(ctx, leader, run)
		} else {
			err = run()
		}
		if err != nil {
			return err
		}
		if now, err := c.Leader(ctx); err != nil || now != leader {
			return errors.Join(fmt.Errorf("%s led when the load began, but not when it ended", leader.ID), err)
		}
		return nil
	}
}

var asyncFlags = []string{"--durability", "async"}

// answeredEarly runs a load, and fails unless the leader answered calls before their commit meanwhile.
func answeredEarly(ctx context.Context, leader *nodes.Node, run func() error) (calls int64, err error) {
	count := func() (int64, error) {
		fields, err := leader.Info(ctx)
		if err != nil {
			return 0, err
		}
		n, err := strconv.ParseInt(fields["async_calls"], 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%s: INFO says async_calls:%q", leader.ID, fields["async_calls"])
		}
		return n, nil
	}
	before, err := count()
	if err != nil {
		return 0, err
	}
	if err := run(); err != nil {
		return 0, err
	}
	after, err := count()
	if err == nil && after <= before {
		err = fmt.Errorf("%s answered no call before its commit: async_calls stayed at %d", leader.ID, after)
	}
	return after - before, err
}

// serverRuns are the rounds of one side: calls per second, and latency and CPU time per call in µs.
type serverRuns struct{ rates, p50, p99, leaderCPU, totalCPU []float64 }

// measure adds a round of admissions. The leader is one of the servers.
func (s *serverRuns) measure(ctx context.Context, p load.Plan, leader *proc.Process, servers []*proc.Process) error {
	return s.measureLoad([]*proc.Process{leader}, servers, func() (*load.Result, error) { return drive(ctx, p, true) })
}

func (s *serverRuns) measureLoad(leaders, servers []*proc.Process, run func() (*load.Result, error)) error {
	var r *load.Result
	var leaderCPU time.Duration
	totalCPU, err := cpuOf(servers, func() (err error) {
		leaderCPU, err = cpuOf(leaders, func() (err error) {
			r, err = run()
			return err
		})
		return err
	})
	if err != nil {
		return err
	}
	calls := float64(r.WarmupCalls + r.Allowed)
	s.rates = append(s.rates, r.Rate())
	s.p50 = append(s.p50, micro(r.Quantile(0.5)))
	s.p99 = append(s.p99, micro(r.Quantile(0.99)))
	s.leaderCPU = append(s.leaderCPU, micro(leaderCPU)/calls)
	s.totalCPU = append(s.totalCPU, micro(totalCPU)/calls)
	return nil
}

// comparison is the rounds of both sides.
type comparison struct{ ours, theirs serverRuns }

func (c *comparison) reportRates(res *result) { c.report(res, c.ours.rates, c.theirs.rates) }

// report adds one figure of each round to res, with CPU time and latency as details.
func (c *comparison) report(res *result, ours, theirs []float64) {
	for i := range ours {
		res.add(ours[i], theirs[i])
	}
	res.detail("CPU, leader", "%.1f µs", median(c.ours.leaderCPU))
	res.detail("CPU, all nodes", "%.1f µs", median(c.ours.totalCPU))
	res.detail("CPU, other side", "%.1f µs", median(c.theirs.totalCPU))
	res.detail("p50 / p99", "%.2f / %.2f ms", median(c.ours.p50)/1000, median(c.ours.p99)/1000)
	res.detail("p50 / p99, other side", "%.2f / %.2f ms", median(c.theirs.p50)/1000, median(c.theirs.p99)/1000)
}
