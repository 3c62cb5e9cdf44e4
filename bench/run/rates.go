package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"limitd/proc/nodes"
)

// rates measures one load against limitd and against the script, in turns.
type rates struct {
	defaultNodes
	name     string
	keys     int
	ours     int // requests of one short round: about as many seconds for both
	baseline int
	args     string // after key:__rand_int__, the same for both
	admitted bool   // all calls are; else none is, every key having been charged before
	follower bool   // ask a follower, not the leader
}

var (
	admittedAtLeader = rates{
		name: "admissions", keys: 100_000, ours: 600_000, baseline: 200_000,
		args: "1000000 1000 3600 1", admitted: true,
	}
	deniedAtLeader = rates{
		name: "denials", keys: 1000, ours: 2_000_000, baseline: 350_000,
		args: "0 1 86400 1",
	}
	deniedAtFollower = rates{
		name: "denials at a follower", keys: 1000, ours: 2_000_000, baseline: 350_000,
		args: "0 1 86400 1", follower: true,
	}
)

func (r rates) String() string { return r.name + ", pipelined" }

func (r rates) measure(ctx context.Context, e *env) (*result, error) {
	ours, err := r.route(ctx, e, e.cluster)
	if err != nil {
		return nil, err
	}
	l := benchmark{e.scaled(r.baseline), r.keys, e.baseline.call(words("key:__rand_int__ " + r.args)...)}
	res := byRate.ratio(r.name, "Redis")
	return res, e.compare(ctx, res, byRate, ours, func(ctx context.Context) (sample, error) {
		rate, err := r.runBaseline(ctx, e.baseline, l)
		return sample{rate: rate}, err
	})
}

func (r rates) route(ctx context.Context, e *env, c *nodes.Cluster) (route, error) {
	l := benchmark{e.scaled(r.ours), r.keys, words("CL.THROTTLE key:__rand_int__ " + r.args)}
	return func(ctx context.Context) (sample, error) {
		rate, err := r.run(ctx, c, l)
		return sample{rate: rate}, err
	}, r.prepare(ctx, e, c)
}

// runBaseline is one load on the other side, with a look at what it did.
func (r rates) runBaseline(ctx context.Context, b *baseline, l benchmark) (float64, error) {
	before, err := b.written(ctx)
	if err != nil {
		return 0, err
	}
	rate, err := l.run(ctx, b.addr)
	if err != nil {
		return 0, err
	}
	after, err := b.written(ctx)
	if err != nil {
		return 0, err
	}
	return rate, r.check("the script", int(after-before), l.requests)
}

// prepare empties limitd and the script and, for denials, charges every key once.
func (r rates) prepare(ctx context.Context, e *env, c *nodes.Cluster) error {
	b := e.baseline
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(leader.Client.FlushAll(ctx).Err(), b.client.FlushAll(ctx).Err()); err != nil {
		return fmt.Errorf("empty both sides: %w", err)
	}
	e.filled = false
	if r.admitted {
		return nil
	}
	err = seed(ctx, leader.Client, r.keys, func(key string) []any {
		return anys(append([]string{"CL.THROTTLE", key}, words(r.args)...))
	})
	if err != nil {
		return err
	}
	return seed(ctx, b.client, r.keys, func(key string) []any {
		return anys(b.call(append([]string{key}, words(r.args)...)...))
	})
}

// run is one load on limitd, on a cluster that is level, with a look at what it
// did.
func (r rates) run(ctx context.Context, c *nodes.Cluster, l benchmark) (float64, error) {
	leader, err := c.AwaitReady(ctx)
	if err != nil {
		return 0, err
	}
	target := leader
	if r.follower {
		target = c.Other(leader)
	}
	before, err := admittedBy(ctx, c)
	if err != nil {
		return 0, err
	}
	rate, err := l.run(ctx, target.Addr)
	if err != nil {
		return 0, err
	}
	after, err := admittedBy(ctx, c)
	if err != nil {
		return 0, err
	}
	if now, err := c.Leader(ctx); err != nil || now != leader {
		return 0, fmt.Errorf("%s led when the load began, but not when it ended (%v)", leader.ID, err)
	}
	return rate, r.check("limitd", after-before, l.requests)
}

// check makes sure that the load did what its name says.
func (r rates) check(who string, admitted, requests int) error {
	if r.admitted && admitted < requests {
		return fmt.Errorf("%s admitted %d of %d calls that should all be", who, admitted, requests)
	}
	if !r.admitted && admitted != 0 {
		return fmt.Errorf("%s admitted %d calls where all should be denied", who, admitted)
	}
	return nil
}

// admittedBy is the number of calls that the nodes have admitted since they
// started, whichever node was asked.
func admittedBy(ctx context.Context, c *nodes.Cluster) (int, error) {
	sum := 0
	for _, n := range c.Nodes {
		fields, err := n.Info(ctx)
		if err != nil {
			return 0, err
		}
		v, err := strconv.Atoi(fields["allowed"])
		if err != nil {
			return 0, fmt.Errorf("%s: INFO says allowed:%q", n.ID, fields["allowed"])
		}
		sum += v
	}
	return sum, nil
}
