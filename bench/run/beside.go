package main

import (
	"context"
	"errors"
	"os"

	"limitd/proc/nodes"
)

// walAdmitted compares the load of the row admitted on the nodes of all rows, and on
// nodes with the other log store.
func walAdmitted(ctx context.Context, e *env) (*result, error) {
	res := &result{name: `admitted with raft.log_store = "wal", the default / with "bolt"`, unit: "calls/s", ratio: true, free: true, other: "bolt"}
	return admittedAtLeader.beside(ctx, e, res, nodes.Config{Program: e.cluster.Program, Settings: "[raft]\nlog_store = \"bolt\"\n\n"})
}

// againstPrevious compares a load with the same load on the binary that -previous names.
func againstPrevious(r rates) func(context.Context, *env) (*result, error) {
	return func(ctx context.Context, e *env) (*result, error) {
		res := e.previousResult(r.name)
		if res.missing != "" {
			return res, nil
		}
		return r.beside(ctx, e, res, nodes.Config{Program: e.previous})
	}
}

func (e *env) previousResult(name string) *result {
	res := &result{name: name + " / the previous limitd", unit: "calls/s", ratio: true, bound: 0.9, stretch: 1.1, other: "previous"}
	if e.previous == "" {
		res.missing = "name another limitd binary with -previous"
	}
	return res
}

// beside alternates a load between the cluster of all rows and a second one.
func (r rates) beside(ctx context.Context, e *env, res *result, cfg nodes.Config) (*result, error) {
	return res, r.alternate(ctx, e, cfg, func(mine float64, runOther func() (float64, error)) error {
		theirs, err := runOther()
		res.add(mine, theirs)
		return err
	})
}

// alternate starts a second cluster. In each round it runs the load on the first, and
// passes that rate to round, which runs the load on the second.
func (r rates) alternate(ctx context.Context, e *env, cfg nodes.Config, round func(first float64, runOther func() (float64, error)) error) (err error) {
	c, err := e.newCluster(cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	if _, err := c.Start(ctx); err != nil {
		return err
	}
	other := &env{cluster: c, baseline: e.baseline, scale: e.scale}
	if err := errors.Join(r.prepare(ctx, e), r.prepare(ctx, other)); err != nil {
		return err
	}
	l := benchmark{e.scaled(r.ours), r.keys, append(words("CL.THROTTLE key:__rand_int__"), words(r.args)...)}
	for range e.rounds {
		mine, err := r.run(ctx, e, l)
		if err != nil {
			return err
		}
		err = round(mine, func() (float64, error) { return r.run(ctx, other, l) })
		if err != nil {
			return err
		}
	}
	return nil
}

// withClusters runs measure on new clusters, one for each configuration.
func (e *env) withClusters(ctx context.Context, configs []nodes.Config, measure func([]*nodes.Cluster) error) (err error) {
	var clusters []*nodes.Cluster
	defer func() {
		for _, c := range clusters {
			err = errors.Join(err, c.Stop())
		}
	}()
	for _, cfg := range configs {
		c, err := e.newCluster(cfg)
		if err != nil {
			return err
		}
		clusters = append(clusters, c)
		if _, err := c.Start(ctx); err != nil {
			return err
		}
	}
	return measure(clusters)
}

// newCluster configures a cluster in a directory of its own.
func (e *env) newCluster(cfg nodes.Config) (_ *nodes.Cluster, err error) {
	if cfg.Dir, err = os.MkdirTemp(e.dir, "cluster"); err != nil {
		return nil, err
	}
	return nodes.New(cfg)
}
