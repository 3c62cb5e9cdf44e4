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
const nodeShare = 0.12

// slowTimeout is limits.request_timeout under that quota, which makes a node eight times as slow. With the
// default, a queue that keeps the leader busy would get -BUSY.
const slowTimeout = 8 * time.Second

// The load on each shard.
var (
	shardPipelines = load.Plan{Conns: 24, Pipeline: 64}
	shardCallers   = load.Plan{Conns: 200}
)

// shardScaling compares four shards with one, under the same quota for every node.
func shardScaling(ctx context.Context, e *env) (*result, error) {
	res := &result{name: "pipelined scripts, four shards", unit: "calls/s", ratio: true, bound: 3.2, stretch: 3.8, other: "one shard"}
	return res, e.withSharded(ctx, 1, slowTimeout, func(one *sharded) error {
		return e.withSharded(ctx, 4, slowTimeout, func(four *sharded) error {
			for _, source := range []int{0, 0, 1} {
				if _, err := four.split(ctx, source); err != nil {
					return err
				}
			}
			if err := errors.Join(one.limitCPU(nodeShare), four.limitCPU(nodeShare)); err != nil {
				return err
			}
			each := underQuota(shardPipelines)
			sides, err := e.alternate(ctx, e.toShards(four, each), e.toShards(one, each))
			if err != nil {
				return err
			}
			byRate.report(res, sides[0], sides[1])
			usedByFour, errFour := sides[0].shareUsed(4 * nodeShare)
			usedByOne, errOne := sides[1].shareUsed(nodeShare)
			res.remark = fmt.Sprintf("each node has %g of a core. The four leaders used %.0f%% of that, and the single one %.0f%%.",
				nodeShare, 100*usedByFour, 100*usedByOne)
			if err := errors.Join(errFour, errOne); err != nil {
				return err
			}
			if usedByFour > usedByOne+0.04 {
				return errors.New("the single shard was less busy, which would inflate the ratio: " + res.remark)
			}
			return nil
		})
	})
}

// shardCPU measures the leader's CPU time for a script, on one shard without a quota.
func shardCPU(name string, each load.Plan) measurement {
	return func(ctx context.Context, e *env) (*result, error) {
		res := &result{name: "the leader's CPU: scripts, " + name, unit: "µs/call", free: true, digits: 1}
		return res, e.withSharded(ctx, 1, 0, func(s *sharded) error {
			sides, err := e.alternate(ctx, e.toShard(s, 0, e.short(each)))
			if err != nil {
				return err
			}
			for _, round := range sides[0] {
				res.add(round.leaderCPU)
			}
			res.remark = fmt.Sprintf("%s calls/s, and %.1f µs for the three nodes and the proxy.", thousands(sides[0].median(byRate.of)), sides[0].median(byCPU.of))
			return nil
		})
	}
}

// toShard is the route that sends a shard a load on its own keys, as a cluster client does. Its rate is all
// calls over the whole time: a slow shard answers only a few waves of pipelines a second, and a fixed window
// would gain or lose one.
func (e *env) toShard(s *sharded, shard int, p load.Plan) route {
	c, keys := s.clusters[shard], keysIn(s.slots[shard])
	p.Addrs = s.ports[shard : shard+1]
	p.Warmup, p.Time = 0, p.Warmup+p.Time
	p.Next = command{e.baseline.call(), words(withRoom), len(keys), func(k int) string { return keys[k] }}.next()
	return func(ctx context.Context) (sample, error) {
		leader, err := c.Leader(ctx)
		if err != nil {
			return sample{}, err
		}
		return measureLoad([]*proc.Process{leader.Proc}, append(c.Procs(), s.proxy.proc), func() (*load.Result, error) {
			began := time.Now()
			r, err := drive(ctx, p, true)
			if err == nil {
				r.Took = time.Since(began)
			}
			return r, err
		})
	}
}

// toShards loads all shards at once, and adds up their rates and their leaders' cores.
func (e *env) toShards(s *sharded, each load.Plan) route {
	var routes []route
	for shard := range s.slots {
		routes = append(routes, e.toShard(s, shard, each))
	}
	return func(ctx context.Context) (sum sample, _ error) {
		var all errgroup.Group
		samples := make([]sample, len(routes))
		for i, round := range routes {
			all.Go(func() (err error) {
				samples[i], err = round(ctx)
				return err
			})
		}
		err := all.Wait()
		for _, one := range samples {
			sum.rate += one.rate
			sum.cores += one.cores
		}
		return sum, err
	}
}
