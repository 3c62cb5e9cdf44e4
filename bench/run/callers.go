package main

import (
	"context"
	"errors"
	"time"

	"limitd/proc/nodes"
)

// The workloads of the rows that run short rounds.
var (
	sync1           = workload{conns: 1}
	sync50          = workload{conns: 50}
	sync12          = workload{conns: 12}
	syncScript      = workload{conns: 50, script: true}
	async1          = workload{conns: 1, async: true}
	async50         = workload{conns: 50, async: true}
	async12         = workload{conns: 12, async: true}
	async500        = workload{conns: 500, async: true}
	asyncFollower   = workload{conns: 50, async: true, follower: true}
	asyncScript     = workload{conns: 50, async: true, script: true}
	pipelinedScript = workload{conns: 50, async: true, script: true, pipeline: 16}
)

// againstBaseline compares the rate with that of the script on Redis. A bound of 0 means no target.
func (w workload) againstBaseline(bound, stretch float64) measurement {
	return func(ctx context.Context, e *env) (*result, error) {
		b := e.baseline
		if err := b.client.FlushAll(ctx).Err(); err != nil {
			return nil, err
		}
		res := &result{name: w.String(), unit: "calls/s", ratio: true, free: bound == 0, bound: bound, stretch: stretch, other: "Redis"}
		return res, w.compare(ctx, e, res, e.toRedis(w.plan(b.addr, b.call()...), b.proc))
	}
}

// againstTrio compares the rate with that of the script on a Redis that syncs and replicates.
func (w workload) againstTrio(bound, stretch float64) measurement {
	return func(ctx context.Context, e *env) (*result, error) {
		t, err := startTrio(ctx, e.dir)
		if err != nil {
			return nil, err
		}
		res := &result{name: w.String(), unit: "calls/s", ratio: true, free: bound == 0, bound: bound, stretch: stretch, other: "durable Redis"}
		err = w.compare(ctx, e, res, e.toRedis(t.admissions(w), t.procs...))
		return res, errors.Join(err, t.stop())
	}
}

// compare alternates the workload between a new cluster and theirs. The figure is the rate, or the
// median latency if the workload fixes the rate.
func (w workload) compare(ctx context.Context, e *env, res *result, theirs route) error {
	return e.withClusters(ctx, []nodes.Config{w.config(e.cluster.Program)}, func(c []*nodes.Cluster) error {
		return e.withRoute(ctx, w, c[0], func(ours route) error {
			rounds, err := e.alternate(ctx, ours, theirs)
			if err != nil {
				return err
			}
			if w.rate == 0 {
				rounds.reportRates(res)
				return nil
			}
			res.unit = "µs at p50"
			res.less = true
			rounds.report(res, rounds.ours.p50, rounds.theirs.p50)
			return nil
		})
	})
}

// previousRate compares the rate with that of the binary that -previous names.
func (w workload) previousRate(bound float64) measurement {
	return func(ctx context.Context, e *env) (*result, error) {
		res := e.previousResult(w.String())
		res.bound = bound
		if res.missing != "" {
			return res, nil
		}
		rounds, err := w.besidePrevious(ctx, e)
		if err != nil {
			return nil, err
		}
		rounds.reportRates(res)
		return res, nil
	}
}

// previousCPU compares the three nodes' CPU time per call, in the rounds of previousRate.
func (w workload) previousCPU(bound float64) measurement {
	return func(ctx context.Context, e *env) (*result, error) {
		res := e.previousCPUResult(w.String(), "µs/call", bound)
		if res.missing != "" {
			return res, nil
		}
		rounds, err := w.besidePrevious(ctx, e)
		if err != nil {
			return nil, err
		}
		for i, cpu := range rounds.ours.totalCPU {
			res.add(cpu, rounds.theirs.totalCPU[i])
		}
		return res, nil
	}
}

// previousLeaderCPU compares the leader's CPU time per call.
func (w workload) previousLeaderCPU(bound float64) measurement {
	return func(ctx context.Context, e *env) (*result, error) {
		res := e.previousCPUResult("leader, "+w.String(), "µs/call", bound)
		if res.missing != "" {
			return res, nil
		}
		rounds, err := w.besidePrevious(ctx, e)
		if err != nil {
			return nil, err
		}
		rounds.report(res, rounds.ours.leaderCPU, rounds.theirs.leaderCPU)
		return res, nil
	}
}

func (e *env) previousCPUResult(name, unit string, bound float64) *result {
	res := e.previousResult("CPU: " + name)
	res.unit = unit
	res.less = true
	res.bound = bound
	return res
}

// besidePrevious alternates the workload between the two binaries, once in a run.
func (w workload) besidePrevious(ctx context.Context, e *env) (*comparison, error) {
	if e.compared[w] != nil {
		return e.compared[w], nil
	}
	err := e.withClusters(ctx, []nodes.Config{w.config(e.cluster.Program), w.config(e.previous)}, func(c []*nodes.Cluster) error {
		return e.withRoute(ctx, w, c[0], func(ours route) error {
			return e.withRoute(ctx, w, c[1], func(theirs route) (err error) {
				e.compared[w], err = e.alternate(ctx, ours, theirs)
				return err
			})
		})
	})
	return e.compared[w], err
}

// idleCPU compares the CPU time of two clusters that get no calls, in the same seconds.
func idleCPU(ctx context.Context, e *env) (*result, error) {
	res := e.previousCPUResult("idle", "ms/s", 1.05)
	if res.missing != "" {
		return res, nil
	}
	return res, e.withClusters(ctx, []nodes.Config{{Program: e.cluster.Program}, {Program: e.previous}}, func(c []*nodes.Cluster) error {
		const span = 2 * time.Second
		if err := pause(ctx, span); err != nil { // the nodes finish starting
			return err
		}
		for range e.rounds {
			var theirs time.Duration
			ours, err := cpuOf(c[0].Procs(), func() (err error) {
				theirs, err = cpuOf(c[1].Procs(), func() error { return pause(ctx, span) })
				return err
			})
			if err != nil {
				return err
			}
			res.add(1000*ours.Seconds()/span.Seconds(), 1000*theirs.Seconds()/span.Seconds())
		}
		return nil
	})
}
