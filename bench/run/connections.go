package main

import (
	"context"
	"errors"
	"fmt"

	"limitd/bench/load"
	"limitd/proc/nodes"
)

// admissions runs unpipelined admissions at the leader of c.
func admissions(ctx context.Context, c *nodes.Cluster, p load.Plan) (*load.Result, error) {
	leader, err := c.AwaitReady(ctx)
	if err != nil {
		return nil, err
	}
	p.Addrs = []string{leader.Addr}
	p.Next = command{before: []string{"CL.THROTTLE"}, after: words(withRoom), keys: workloadKeys}.next()
	return drive(ctx, p, true)
}

// connections compares unpipelined admissions with the script on the baseline or, if
// durable, on a trio.
func connections(conns int, durable bool) func(context.Context, *env) (*result, error) {
	return func(ctx context.Context, e *env) (res *result, err error) {
		if err := admittedAtLeader.prepare(ctx, e); err != nil {
			return nil, err
		}
		name, other := connectionCount(conns), "Redis without persistence"
		theirs := load.Plan{Addrs: []string{e.baseline.addr}, Next: command{before: e.baseline.call(), after: words(withRoom), keys: workloadKeys}.next()}
		if durable {
			var t *trio
			if t, err = startTrio(ctx, e.dir); err != nil {
				return nil, err
			}
			defer func() { err = errors.Join(err, t.stop()) }()
			theirs, other = t.admissions(), "Redis with AOF always, two replicas and WAIT 1"
		}
		theirs.Conns = conns
		res = &result{name: name + ", unpipelined, all admitted / " + other, unit: "calls/s", ratio: true, free: true, other: "Redis"}
		for range e.rounds {
			mine, err := admissions(ctx, e.cluster, e.plan(load.Plan{Conns: conns}))
			if err != nil {
				return nil, err
			}
			base, err := drive(ctx, e.plan(theirs), true)
			if err != nil {
				return nil, err
			}
			res.add(mine.Rate(), base.Rate())
			res.note("p50 and p99: limitd %v and %v, Redis %v and %v", mine.Quantile(0.5), mine.Quantile(0.99), base.Quantile(0.5), base.Quantile(0.99))
		}
		return res, nil
	}
}

func connectionCount(n int) string {
	if n == 1 {
		return "1 connection"
	}
	return fmt.Sprint(n, " connections")
}
