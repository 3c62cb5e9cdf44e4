package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"limitd/bench"
	"limitd/bench/load"
	"limitd/proc"
	"limitd/proc/nodes"
)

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

// asyncCallers compares unpipelined admissions on asynchronous nodes with the baseline.
type asyncCallers struct {
	conns          int
	follower       bool // ask a follower, not the leader
	script         bool // limitd runs the baseline's script, not CL.THROTTLE
	bound, stretch float64
}

func (a asyncCallers) name() string {
	what := "at the leader"
	if a.follower {
		what = "through a follower"
	} else if a.script {
		what = "the GCRA script"
	}
	return fmt.Sprintf("asynchronous, %s, %s, unpipelined, all admitted / Redis without persistence", what, connectionCount(a.conns))
}

func (a asyncCallers) measure(ctx context.Context, e *env) (*result, error) {
	res := &result{name: a.name(), unit: "calls/s", ratio: true, bound: a.bound, stretch: a.stretch, other: "Redis"}
	if err := e.baseline.client.FlushAll(ctx).Err(); err != nil {
		return nil, err
	}
	_, cfg := durability(e.cluster.Program, true)
	return res, e.withClusters(ctx, []nodes.Config{cfg}, func(clusters []*nodes.Cluster) error {
		var ours, theirs serverRuns
		for range e.rounds * shortRounds {
			if err := a.round(ctx, e, clusters[0], &ours, &theirs); err != nil {
				return err
			}
		}
		for i := range ours.rates {
			res.add(ours.rates[i], theirs.rates[i])
		}
		res.note("limitd: %v", ours)
		res.note("Redis: %v", theirs)
		return nil
	})
}

func (a asyncCallers) round(ctx context.Context, e *env, c *nodes.Cluster, ours, theirs *serverRuns) error {
	leader, err := c.AwaitReady(ctx)
	if err != nil {
		return err
	}
	script := command{before: e.baseline.call(), after: words(withRoom), keys: workloadKeys}
	asked, call := leader, script
	if a.follower {
		asked = c.Other(leader)
	}
	if !a.script {
		call.before = []string{"CL.THROTTLE"}
	} else if err := leader.Client.ScriptLoad(ctx, bench.GCRA).Err(); err != nil {
		return err
	}
	run := func(all *serverRuns, addr string, call command, procs ...*proc.Process) error {
		return all.measure(ctx, e, load.Plan{Addrs: []string{addr}, Conns: a.conns, Next: call.next()}, procs...)
	}
	if _, err := answeredEarly(ctx, leader, func() error { return run(ours, asked.Addr, call, c.Procs()...) }); err != nil {
		return err
	}
	if now, err := c.Leader(ctx); err != nil || now != leader {
		return errors.Join(fmt.Errorf("%s led when the load began, but not when it ended", leader.ID), err)
	}
	return run(theirs, e.baseline.addr, script, e.baseline.proc)
}

// serverRuns are the rounds of one side: calls per second, and latency and CPU time in µs.
type serverRuns struct{ rates, p50, p99, costs []float64 }

func (s *serverRuns) add(r *load.Result, cost float64) {
	s.rates = append(s.rates, r.Rate())
	s.p50 = append(s.p50, micro(r.Quantile(0.5)))
	s.p99 = append(s.p99, micro(r.Quantile(0.99)))
	s.costs = append(s.costs, cost)
}

func (s serverRuns) String() string {
	return fmt.Sprintf("p50 %.0f µs, p99 %.0f µs, server CPU time per call about %.0f µs (medians of %d rounds)",
		median(s.p50), median(s.p99), median(s.costs), len(s.rates))
}
