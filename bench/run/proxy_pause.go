package main

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"limitd/bench/load"
	"limitd/proc/nodes"
)

// addedPause measures by how much a busy proxy's longest call in a failover exceeds that of the previous release.
func addedPause(fault string, signal syscall.Signal) measurement {
	return func(ctx context.Context, e *env) (*result, error) {
		res := &result{name: "added pause of a busy proxy, when the leader " + fault, unit: "s", bound: 0.1, digits: 3}
		if e.previous == "" {
			return res.lacks(missing("name another limitd binary with -previous"))
		}
		w := workload{conns: 50, tls: true}
		configs := []nodes.Config{w.config(e, e.cluster.Program), w.config(e, e.previous)}
		return res, e.withClusters(ctx, configs, func(clusters []*nodes.Cluster) error {
			var plans [2]load.Plan
			for i, c := range clusters {
				f, err := e.startProxy(ctx, c)
				if err != nil {
					return err
				}
				plans[i] = w.plan(f.addr, "CL.THROTTLE")
			}
			var pauses [2][]float64
			for round := range e.rounds {
				for i, c := range clusters {
					longest, err := longestCall(ctx, c, plans[i], signal)
					if err != nil {
						return err
					}
					pauses[i] = append(pauses[i], longest.Seconds())
				}
				res.add(pauses[0][round] - pauses[1][round])
			}
			res.remark = fmt.Sprintf("the median pause was %.2f s, and %.2f s with the previous release.", median(pauses[0]), median(pauses[1]))
			return nil
		})
	}
}

// longestCall sends the leader a signal during a load, and then restarts it.
func longestCall(ctx context.Context, c *nodes.Cluster, p load.Plan, signal syscall.Signal) (time.Duration, error) {
	leader, err := c.AwaitReady(ctx)
	if err != nil {
		return 0, err
	}
	sent := make(chan error, 1)
	time.AfterFunc(failoverSettle, func() { sent <- leader.Proc.Signal(signal) })
	p.Time = failoverSettle + time.Second
	r, err := drive(ctx, p, true)
	if err := errors.Join(err, <-sent, leader.Kill()); err != nil {
		return 0, err
	}
	_, err = c.Start(ctx)
	return r.Quantile(1), err
}
