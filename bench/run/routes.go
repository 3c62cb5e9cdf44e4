package main

import (
	"context"
	"errors"
	"fmt"

	"limitd/bench/load"
	"limitd/proc"
	"limitd/proc/nodes"
)

// routeCallers is the number of connections in the rows that compare two routes.
const routeCallers = 50

// route is a way for unpipelined calls to reach a cluster: through a proxy, a follower, or at the leader.
type route struct {
	cluster  *nodes.Cluster
	async    bool
	front    *front // nil: none
	follower bool
}

// durability returns the name and the configuration of nodes that are asynchronous or not.
func durability(program string, async bool) (string, nodes.Config) {
	if async {
		return "asynchronous", nodes.Config{Program: program, Args: func(*nodes.Node) []string { return asyncFlags }}
	}
	return "synchronous", nodes.Config{Program: program}
}

// alternate adds short rounds on two routes to res. They take turns at going first.
func (e *env) alternate(ctx context.Context, res *result, ours, theirs route) error {
	routes := [2]route{ours, theirs}
	var runs [2]serverRuns
	for round := range e.rounds * shortRounds {
		for _, i := range []int{round % 2, 1 - round%2} {
			if err := routes[i].round(ctx, e, &runs[i]); err != nil {
				return err
			}
		}
		res.add(runs[0].rates[round], runs[1].rates[round])
	}
	res.note("limitd: %v", runs[0])
	res.note("%s: %v", res.other, runs[1])
	return nil
}

func (r route) round(ctx context.Context, e *env, runs *serverRuns) error {
	leader, err := r.cluster.AwaitReady(ctx)
	if err != nil {
		return err
	}
	addr, procs := leader.Addr, r.cluster.Procs()
	if r.front != nil {
		addr, procs = r.front.addr, append(procs, r.front.proc)
	} else if r.follower {
		addr = r.cluster.Other(leader).Addr
	}
	call := command{before: []string{"CL.THROTTLE"}, after: words(withRoom), keys: workloadKeys}
	run := func() error {
		return runs.measure(ctx, e, load.Plan{Addrs: []string{addr}, Conns: routeCallers, Next: call.next()}, procs...)
	}
	if r.async {
		_, err = answeredEarly(ctx, leader, run)
	} else {
		err = run()
	}
	if err != nil {
		return err
	}
	if now, err := r.cluster.Leader(ctx); err != nil || now != leader {
		return errors.Join(fmt.Errorf("%s led when the load began, but not when it ended", leader.ID), err)
	}
	return nil
}

// measure adds a short round of admissions, with the CPU time of some processes.
func (s *serverRuns) measure(ctx context.Context, e *env, p load.Plan, procs ...*proc.Process) error {
	var r *load.Result
	cpu, err := cpuOf(procs, func() (err error) {
		r, err = drive(ctx, e.short(p), true)
		return err
	})
	if err == nil {
		s.add(r, e.perCall(cpu, r.Rate()))
	}
	return err
}

// previousCallers compares unpipelined admissions with those on the binary that -previous names.
type previousCallers struct {
	async, follower bool
	bound           float64
}

func (p previousCallers) measure(ctx context.Context, e *env) (*result, error) {
	mode, ours := durability(e.cluster.Program, p.async)
	_, theirs := durability(e.previous, p.async)
	where := "at the leader"
	if p.follower {
		where = "through a follower"
	}
	res := e.previousResult(fmt.Sprintf("%s, %s, %s, unpipelined", mode, where, connectionCount(routeCallers)))
	res.bound, res.stretch = p.bound, 0
	if res.missing != "" {
		return res, nil
	}
	return res, e.withClusters(ctx, []nodes.Config{ours, theirs}, func(c []*nodes.Cluster) error {
		return e.alternate(ctx, res,
			route{cluster: c[0], async: p.async, follower: p.follower},
			route{cluster: c[1], async: p.async, follower: p.follower})
	})
}
