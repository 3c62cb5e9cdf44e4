package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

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
// durable, on a trio. A bound of 0 is none.
func connections(conns int, durable bool, bound, stretch float64) func(context.Context, *env) (*result, error) {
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
		res = &result{name: name + ", unpipelined, all admitted / " + other, unit: "calls/s", ratio: true, bound: bound, stretch: stretch, free: bound == 0, other: "Redis"}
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

const serialSync = "[raft]\nserial_sync = true\n\n"

func overlapSimulated(ctx context.Context, e *env) (*result, error) {
	program := filepath.Join(e.dir, "limitd-simdisk")
	if err := buildLimitd(ctx, program, "simdisk"); err != nil {
		return nil, err
	}
	return e.overlap(ctx, program, "simulated independent 2 ms disks", 0.65)
}

func overlapShared(ctx context.Context, e *env) (*result, error) {
	return e.overlap(ctx, e.cluster.Program, "one shared disk", 1)
}

func (e *env) overlap(ctx context.Context, program, disks string, bound float64) (*result, error) {
	res := &result{name: "median latency of 1 connection on " + disks + ": overlapped / serial syncs", unit: "µs", ratio: true, less: true, bound: bound, other: "serial"}
	return res, e.withClusters(ctx, []nodes.Config{{Program: program}, {Program: program, Settings: serialSync}}, func(clusters []*nodes.Cluster) error {
		for range e.rounds {
			sum, err := e.inTurns(ctx, clusters, 1)
			if err != nil {
				return err
			}
			res.add(micro(sum[0].Quantile(0.5)), micro(sum[1].Quantile(0.5)))
		}
		return nil
	})
}

// turns is the latencies of all turns of one side, and their mean rate.
type turns struct {
	*load.Result
	rate float64
}

// inTurns runs admissions on two clusters. Short turns expose both to the same changes in the disk's speed.
func (e *env) inTurns(ctx context.Context, clusters []*nodes.Cluster, conns int) (sum [2]turns, err error) {
	const turn = 100 * time.Millisecond
	each := int(e.plan(load.Plan{}).Time / turn)
	for i := range 2 * each {
		r, err := admissions(ctx, clusters[i%2], load.Plan{Conns: conns, Warmup: turn / 10, Time: turn})
		if err != nil {
			return sum, err
		}
		side := &sum[i%2]
		if side.Result != nil {
			r.Latency.Merge(side.Latency)
		}
		side.Result, side.rate = r, side.rate+r.Rate()/float64(each)
	}
	return sum, nil
}

func overlapPipelined(ctx context.Context, e *env) (*result, error) {
	res := &result{name: "pipelined admissions on one shared disk: overlapped / serial syncs", unit: "calls/s", ratio: true, free: true, other: "serial"}
	return admittedAtLeader.beside(ctx, e, res, nodes.Config{Program: e.cluster.Program, Settings: serialSync})
}
