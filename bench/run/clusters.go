package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"limitd/proc/nodes"
)

// withClusters runs measure on new clusters, one for each configuration. It then ends them and their proxies.
func (e *env) withClusters(ctx context.Context, configs []nodes.Config, measure func([]*nodes.Cluster) error) (err error) {
	var clusters []*nodes.Cluster
	defer func() {
		e.killProxies()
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
