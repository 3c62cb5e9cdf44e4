package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"limitd/bench/load"
	"limitd/proc"
)

// nodeShare is the part of a processor that a node gets, so that two cores have room for twelve nodes and their load.
const nodeShare = 0.15

// The load on each shard.
var (
	shardPipelines = load.Plan{Conns: 8, Pipeline: 64} // under the quota, a longer queue can get -BUSY
	shardCallers   = load.Plan{Conns: 200}
)

// shardScaling compares four shards with one, under the same quota for every node.
func shardScaling(ctx context.Context, e *env) (*result, error) {
	res := &result{name: "pipelined scripts, four shards", unit: "calls/s", ratio: true, bound: 3.2, stretch: 3.8, other: "one shard"}
	return res, e.withSharded(ctx, 1, func(one *sharded) error {
		return e.withSharded(ctx, 4, func(four *sharded) error {
			for _, source := range []int{0, 0, 1} {
				if _, err := four.split(ctx, source); err != nil {
					return err
				}
			}
			if err := errors.Join(one.limitCPU(nodeShare), four.limitCPU(nodeShare)); err != nil {
				return err
			}
			c, err := e.alternate(ctx, e.toShards(four, shardPipelines), e.toShards(one, shardPipelines))
			if err != nil {
				return err
			}
			c.reportRates(res)
			res.remark = fmt.Sprintf("each node has %g of a core. The four leaders used %.0f%% of that, and the single one %.0f%%.",
				nodeShare, 100*c.ours.leaderCores()/(4*nodeShare), 100*c.theirs.leaderCores()/nodeShare)
			return nil
		})
	})
}

func (s *serverRuns) leaderCores() float64 { return median(s.rates) * median(s.leaderCPU) / 1e6 }

// shardCPU measures the leader's CPU time for a script, on one shard without a quota.
func shardCPU(name string, each load.Plan) measurement {
	return func(ctx context.Context, e *env) (*result, error) {
		res := &result{name: "the leader's CPU: scripts, " + name, unit: "µs/call", free: true, digits: 1}
		return res, e.withSharded(ctx, 1, func(s *sharded) error {
			var runs serverRuns
			round := e.toShards(s, each)
			for range 1 + e.rounds {
				if err := round(ctx, &runs); err != nil {
					return err
				}
			}
			for _, used := range runs.leaderCPU[1:] { // the first round warms up
				res.add(used)
			}
			res.remark = fmt.Sprintf("%s calls/s, and %.1f µs for the three nodes and the proxy.", thousands(median(runs.rates[1:])), median(runs.totalCPU[1:]))
			return nil
		})
	}
}

// toShards is the route that sends each shard a load on its own keys, as a cluster client does.
func (e *env) toShards(s *sharded, each load.Plan) route {
	var plans []load.Plan
	for i, slots := range s.slots {
		p, keys := e.short(each), keysIn(slots)
		p.Warmup = 300 * time.Millisecond // under a quota, the queues fill slowly
		p.Addrs = s.ports[i : i+1]
		p.Next = command{e.baseline.call(), words(withRoom), len(keys), func(k int) string { return keys[k] }}.next()
		plans = append(plans, p)
	}
	return func(ctx context.Context, runs *serverRuns) error {
		var leaders []*proc.Process
		servers := []*proc.Process{s.proxy.proc}
		for _, c := range s.clusters {
			leader, err := c.Leader(ctx)
			if err != nil {
				return err
			}
			leaders = append(leaders, leader.Proc)
			servers = append(servers, c.Procs()...)
		}
		return runs.measureLoad(leaders, servers, func() (*load.Result, error) { return driveAll(ctx, plans) })
	}
}

// driveAll runs loads of admissions at once, and adds up their results.
func driveAll(ctx context.Context, plans []load.Plan) (*load.Result, error) {
	var all errgroup.Group
	results := make([]*load.Result, len(plans))
	for i, p := range plans {
		all.Go(func() (err error) {
			results[i], err = drive(ctx, p, true)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return nil, err
	}
	sum := results[0]
	for _, r := range results[1:] {
		sum.Allowed += r.Allowed
		sum.WarmupCalls += r.WarmupCalls
		sum.Latency.Merge(r.Latency)
	}
	return sum, nil
}
