package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"golang.org/x/sync/errgroup"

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
	proxies  int     // call through so many of `limitd proxy`
	tls      bool    // between the proxies and the nodes
	denials  bool    // measure the latency of further callers, who are denied
	rate     float64 // calls per second in all; 0: as fast as they are answered
}

func (w workload) proxied() workload {
	w.proxies = 1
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
	name += ", " + callerCount(w.conns)
	switch {
	case w.proxies > 1:
		return fmt.Sprintf("%s, %d proxies", name, w.proxies)
	case w.tls:
		return name + ", TLS"
	case w.denials:
		return "denials beside " + name
	}
	return name
}

func callerCount(n int) string {
	if n == 1 {
		return "1 caller"
	}
	return fmt.Sprint(n, " callers")
}

func (w workload) config(e *env, program string) nodes.Config {
	cfg := nodes.Config{Program: program}
	if w.async {
		cfg.Args = func(*nodes.Node) []string { return asyncFlags }
	}
	if w.tls {
		cfg.Settings = fmt.Sprintf("[tls]\ncert = %q\nkey = %q\n", e.cert.CertFile, e.cert.KeyFile)
		cfg.TLS = e.ca.Trust()
	}
	return cfg
}

// plan sends the workload to addr. call is the words before the key.
func (w workload) plan(addr string, call ...string) load.Plan {
	next := command{before: call, after: words(withRoom), keys: workloadKeys}.next()
	return load.Plan{Addrs: []string{addr}, Conns: w.conns, Pipeline: w.pipeline, Rate: w.rate, Next: next}
}

// toServers is the route of a load of admissions. The first server counts as the leader.
func (e *env) toServers(p load.Plan, servers ...*proc.Process) route {
	return func(ctx context.Context) (sample, error) {
		return measureLoad(servers[:1], servers, func() (*load.Result, error) { return drive(ctx, e.short(p), true) })
	}
}

// route starts the workload's proxies, and returns the route to c.
func (w workload) route(ctx context.Context, e *env, c *nodes.Cluster) (route, error) {
	if err := c.Nodes[0].Client.ScriptLoad(ctx, bench.GCRA).Err(); err != nil {
		return nil, err
	}
	var proxies []*front
	for range w.proxies {
		f, err := e.startProxy(ctx, c)
		if err != nil {
			return nil, err
		}
		proxies = append(proxies, f)
	}
	round := func(ctx context.Context) (sample, error) { return w.round(ctx, e, c, proxies) }
	if w.proxies > 1 {
		return frozenBetweenRounds(proxies, round), nil
	}
	return round, nil
}

func (w workload) round(ctx context.Context, e *env, c *nodes.Cluster, proxies []*front) (s sample, _ error) {
	leader, err := c.AwaitReady(ctx)
	if err != nil {
		return s, err
	}
	call := []string{"CL.THROTTLE"}
	if w.script {
		call = e.baseline.call()
	}
	p, servers := e.short(w.plan(leader.Addr, call...)), c.Procs()
	if w.follower {
		p.Addrs[0] = c.Other(leader).Addr
	}
	for i, f := range proxies {
		p.Addrs = append(p.Addrs[:i], f.addr)
		servers = append(servers, f.proc)
	}
	run := func() (err error) {
		s, err = measureLoad([]*proc.Process{leader.Proc}, servers, func() (*load.Result, error) {
			if w.denials {
				return denialsBeside(ctx, p, call)
			}
			return drive(ctx, p, true)
		})
		return err
	}
	if w.async {
		_, err = answeredEarly(ctx, leader, run)
	} else {
		err = run()
	}
	if err != nil {
		return s, err
	}
	if now, err := c.Leader(ctx); err != nil || now != leader {
		return s, errors.Join(fmt.Errorf("%s led when the load began, but not when it ended", leader.ID), err)
	}
	return s, nil
}

// denialsBeside runs a load of admissions, while two further callers make the same call on a key that is
// used up. The result has the calls of both, and the latency of the denials.
func denialsBeside(ctx context.Context, admissions load.Plan, call []string) (*load.Result, error) {
	denials := admissions
	denials.Conns = 2
	denials.Next = command{call, words(usedUp), 1, func(int) string { return "used-up" }}.next() // by the warm-up
	var beside errgroup.Group
	var denied *load.Result
	beside.Go(func() (err error) {
		denied, err = drive(ctx, denials, false)
		return err
	})
	admitted, err := drive(ctx, admissions, true)
	if err := errors.Join(err, beside.Wait()); err != nil {
		return nil, err
	}
	denied.Allowed = admitted.Allowed
	denied.WarmupCalls += admitted.WarmupCalls
	return denied, nil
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
