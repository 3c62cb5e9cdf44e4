package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"limitd/bench/load"
	"limitd/proc/nodes"
)

var (
	stabilityTime = flag.Duration("duration", 30*time.Second, "length of the row stability")
	stabilityArgs = flag.String("node-flags", "", "further `FLAGS` of limitd serve, for the row stability")
)

// stabilityKeys are enough to make a snapshot due again and again.
const stabilityKeys = 2_000_000

// stability counts the elections under a load that saturates the machine.
func stability(ctx context.Context, e *env) (*result, error) {
	res := &result{name: fmt.Sprintf("%v of saturating load", *stabilityTime), unit: "elections", digits: -1}
	cfg := nodes.Config{Program: e.cluster.Program, Args: func(*nodes.Node) []string { return strings.Fields(*stabilityArgs) }}
	return res, e.withClusters(ctx, []nodes.Config{cfg}, func(clusters []*nodes.Cluster) error {
		c := clusters[0]
		before, err := highestTerm(ctx, c)
		if err != nil {
			return err
		}
		watching, stop := context.WithCancel(ctx)
		saves := make(chan map[string]int, 1)
		go func() { saves <- countSnapshots(watching, c) }()
		err = saturate(ctx, c, res)
		stop()
		snapshots := <-saves
		after, termErr := highestTerm(ctx, c)
		if err := errors.Join(err, termErr); err != nil {
			return err
		}
		res.add(float64(after - before))
		for _, n := range c.Nodes {
			info, err := n.Info(ctx)
			if err != nil {
				return err
			}
			if snapshots[n.ID] == 0 && after == before {
				return fmt.Errorf("%s saved no snapshot in %v: raise -duration", n.ID, *stabilityTime)
			}
			res.note("%s, %s: %d snapshots; longest silence of the leader %s ms; silence timeout %s ms",
				n.ID, info["raft_role"], snapshots[n.ID], info["longest_silence_ms"], info["silence_timeout_ms"])
		}
		return nil
	})
}

// saturate charges through all nodes, with pipelines and with single calls at once.
func saturate(ctx context.Context, c *nodes.Cluster, res *result) error {
	var addrs []string
	for _, n := range c.Nodes {
		addrs = append(addrs, n.Addr)
	}
	plans := []load.Plan{{Conns: 150, Pipeline: 64}, {Conns: 500, Pipeline: 1}}
	results := make([]*load.Result, len(plans))
	var loads errgroup.Group
	for i, p := range plans {
		p.Addrs, p.Time = addrs, *stabilityTime
		p.Next = command{before: []string{"CL.THROTTLE"}, after: words("1000000 1 3600 1"), keys: stabilityKeys}.next()
		loads.Go(func() (err error) {
			results[i], err = load.Run(ctx, p)
			return err
		})
	}
	if err := loads.Wait(); err != nil {
		return err
	}
	for i, r := range results {
		res.note("%d connections, pipelines of %d: %.0f calls/s, %d errors %v", plans[i].Conns, plans[i].Pipeline, r.Rate(), r.Errors, r.Codes)
	}
	return nil
}

func highestTerm(ctx context.Context, c *nodes.Cluster) (highest int, err error) {
	for _, n := range c.Nodes {
		info, err := n.Info(ctx)
		if err != nil {
			return 0, err
		}
		term, err := strconv.Atoi(info["raft_term"])
		if err != nil {
			return 0, fmt.Errorf("raft_term of %s: %w", n.ID, err)
		}
		highest = max(highest, term)
	}
	return highest, nil
}

// countSnapshots counts the snapshots that each node saves until ctx ends.
func countSnapshots(ctx context.Context, c *nodes.Cluster) map[string]int {
	counts, last := map[string]int{}, map[string]string{}
	every(ctx, time.Second, func() {
		for _, n := range c.Nodes {
			info, err := nodes.Info(ctx, n.Client, "persistence")
			if err != nil {
				continue // highestTerm reports a node that is down
			}
			if last[n.ID] != "" && last[n.ID] != info["rdb_last_save_time"] {
				counts[n.ID]++
			}
			last[n.ID] = info["rdb_last_save_time"]
		}
	})
	return counts
}
