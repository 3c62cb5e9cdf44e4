package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"limitd/proc/nodes"
)

// againstPrevious compares a load with the same load on the binary that -previous names.
func againstPrevious(r rates) func(context.Context, *env) (*result, error) {
	return func(ctx context.Context, e *env) (*result, error) {
		res := e.previousResult(r.name + ", pipelined")
		if res.missing != "" {
			return res, nil
		}
		return r.beside(ctx, e, res, nodes.Config{Program: e.previous})
	}
}

func (e *env) previousResult(name string) *result {
	res := &result{name: name, unit: "calls/s", ratio: true, bound: 0.95, other: "previous"}
	if e.previous == "" {
		res.missing = "name another limitd binary with -previous"
	}
	return res
}

// beside alternates a load between the cluster of all rows and a second one.
func (r rates) beside(ctx context.Context, e *env, res *result, cfg nodes.Config) (*result, error) {
	return res, e.onNewCluster(ctx, cfg, func(other *env, _ *nodes.Node) error {
		other.baseline = e.baseline
		if err := errors.Join(r.prepare(ctx, e), r.prepare(ctx, other)); err != nil {
			return err
		}
		l := benchmark{e.scaled(r.ours), r.keys, append(words("CL.THROTTLE key:__rand_int__"), words(r.args)...)}
		for range e.rounds {
			mine, err := r.run(ctx, e, l)
			if err != nil {
				return err
			}
			theirs, err := r.run(ctx, other, l)
			if err != nil {
				return err
			}
			res.add(mine, theirs)
		}
		return nil
	})
}

// withClusters runs measure on new clusters, one for each configuration.
func (e *env) withClusters(ctx context.Context, configs []nodes.Config, measure func([]*nodes.Cluster) error) (err error) {
	var clusters []*nodes.Cluster
	defer func() {
		for _, c := range clusters {
			err = errors.Join(err, discard(c))
		}
	}()
	for _, cfg := range configs {
		c, err := e.newCluster(cfg)
		if err != nil {
			return err
		}
		clusters = append(clusters, c)
		if err := c.Launch(); err != nil {
			return err
		}
	}
	for _, c := range clusters {
		if _, err := c.AwaitReady(ctx); err != nil {
			return err
		}
	}
	return measure(clusters)
}

// discard kills the nodes, which is seconds faster than stopping them. A node that has died is an error.
func discard(c *nodes.Cluster) (err error) {
	for _, n := range c.Nodes {
		if n.Running() {
			err = errors.Join(err, n.Kill())
		} else {
			err = errors.Join(err, fmt.Errorf("%s does not run; -keep preserves its log", n.ID))
		}
	}
	return err
}

// newCluster configures a cluster in a directory of its own.
func (e *env) newCluster(cfg nodes.Config) (_ *nodes.Cluster, err error) {
	if cfg.Dir, err = os.MkdirTemp(e.dir, "cluster"); err != nil {
		return nil, err
	}
	return nodes.New(cfg)
}

// onNewCluster runs fn on a second cluster, which has no records of earlier rows.
func (e *env) onNewCluster(ctx context.Context, cfg nodes.Config, fn func(other *env, leader *nodes.Node) error) (err error) {
	c, err := e.newCluster(cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, discard(c)) }()
	if _, err := c.Start(ctx); err != nil {
		return err
	}
	leader, err := c.AwaitReady(ctx)
	if err != nil {
		return err
	}
	return fn(&env{cluster: c, scale: e.scale}, leader)
}
