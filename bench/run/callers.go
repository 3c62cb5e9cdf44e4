package main

import (
	"context"
	"errors"

	"limitd/proc/nodes"
)

// The workloads of the rows that run short rounds.
var (
	sync1          = workload{conns: 1}
	sync50         = workload{conns: 50}
	syncPipelines  = workload{conns: 50, pipeline: 16}
	async1         = workload{conns: 1, async: true}
	async50        = workload{conns: 50, async: true}
	asyncPipelines = workload{conns: 50, async: true, pipeline: 16}
	asyncFollower  = workload{conns: 50, async: true, follower: true}

	syncScript      = workload{conns: 50, script: true}
	asyncScript     = workload{conns: 50, script: true, async: true}
	pipelinedScript = workload{conns: 50, script: true, async: true, pipeline: 16}
	loneSyncScript  = workload{conns: 1, script: true}
	loneAsyncScript = workload{conns: 1, script: true, async: true}
	crowdWithTLS    = workload{conns: 500, script: true, tls: true}
	fleet           = workload{conns: 50, script: true, proxies: 25}
	scriptDenials   = workload{conns: 4, script: true, denials: true}
	groupedDenials  = workload{conns: 12, denials: true} // just enough to form groups
	throttleDenials = workload{conns: 4, denials: true}
)

// againstBaseline compares with the script on a Redis without persistence.
func (w workload) againstBaseline(ctx context.Context, e *env) (*result, error) {
	b := e.baseline
	if err := b.client.FlushAll(ctx).Err(); err != nil {
		return nil, err
	}
	return w.against(ctx, e, "Redis", e.toServers(w.plan(b.addr, b.call()...), b.proc))
}

// againstTrio compares with the script on a Redis that syncs and replicates.
func (w workload) againstTrio(ctx context.Context, e *env) (*result, error) {
	t, err := startTrio(ctx, e.dir)
	if err != nil {
		return nil, err
	}
	res, err := w.against(ctx, e, "durable Redis", e.toServers(t.admissions(w), t.procs...))
	return res, errors.Join(err, t.stop())
}

// against alternates the workload between a new cluster and another server. The figure is the rate, or the
// median latency if the workload fixes the rate. It depends on the processor, so it has no target.
func (w workload) against(ctx context.Context, e *env, other string, theirs route) (*result, error) {
	f := byRate
	if w.rate > 0 {
		f = byP50
	}
	res := f.ratio(w.String(), other)
	return res, e.withClusters(ctx, []nodes.Config{w.config(e, e.cluster.Program)}, func(c []*nodes.Cluster) error {
		ours, err := w.route(ctx, e, c[0])
		if err != nil {
			return err
		}
		return e.compare(ctx, res, f, ours, theirs)
	})
}
