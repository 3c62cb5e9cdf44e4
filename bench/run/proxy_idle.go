package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"limitd/proc"
	"limitd/proc/nodes"
)

const (
	idleProxies = 30
	// idleWindow is so long that each proxy dials each address once in it.
	idleWindow = 30 * time.Second
	// idleSettle lets the proxies connect, or notice an outage.
	idleSettle = 9 * time.Second
)

// idleCost is what one idle proxy with TLS costs. CPU times are in µs a second.
type idleCost struct{ nodeCPU, ownCPU, connections float64 }

// idleRun has the costs of this binary and of the previous one.
type idleRun struct{ healthy, outage [2]idleCost }

// idleRow makes a row from the run, which all such rows share.
func idleRow(name, unit string, bound, stretch float64, of func(r *idleRun, side int) float64) measurement {
	return func(ctx context.Context, e *env) (*result, error) {
		res := &result{name: name, unit: unit, ratio: true, less: true, other: "previous", bound: bound, stretch: stretch}
		if e.previous == "" {
			return res.lacks(missing("name another limitd binary with -previous"))
		}
		if e.idle == nil {
			e.idle, e.idleErr = e.runIdleProxies(ctx)
		}
		if e.idleErr != nil {
			return nil, e.idleErr
		}
		if previous := of(e.idle, 1); previous <= 0 {
			return nil, fmt.Errorf("%s: the previous release measured %.0f %s, which is noise; repeat it on an idle machine", name, previous, unit)
		}
		res.add(of(e.idle, 0), of(e.idle, 1))
		return res, nil
	}
}

// The targets are ratios to 0.8.0. They allow about the same costs as 0.15, 0.15, 0.2 and 0.4 of those of 0.7.0.
var (
	idleNodeCPU     = idleRow("CPU time of each node", "µs/s", 3.7, 1.2, func(r *idleRun, i int) float64 { return r.healthy[i].nodeCPU })
	idleSurvivorCPU = idleRow("CPU time of the survivor, without a quorum", "µs/s", 3.7, 1.2, func(r *idleRun, i int) float64 { return r.outage[i].nodeCPU })
	idleOwnCPU      = idleRow("its own CPU time", "µs/s", 4.2, 1, func(r *idleRun, i int) float64 { return r.healthy[i].ownCPU })
	idleLinks       = idleRow("connections to each node", "connections", 1, 0.5, func(r *idleRun, i int) float64 { return r.healthy[i].connections })
)

// runIdleProxies watches three clusters at the same time. The last has no proxies, and is subtracted from the others.
func (e *env) runIdleProxies(ctx context.Context) (*idleRun, error) {
	w, run := workload{tls: true}, new(idleRun)
	configs := []nodes.Config{w.config(e, e.cluster.Program), w.config(e, e.previous), w.config(e, e.cluster.Program)}
	return run, e.withClusters(ctx, configs, func(clusters []*nodes.Cluster) (err error) {
		var sides [3]idleSide
		for i, c := range clusters {
			sides[i].nodes = c.Nodes
		}
		for i := range 2 * idleProxies {
			f, err := e.startProxy(ctx, clusters[i%2])
			if err != nil {
				return err
			}
			sides[i%2].proxies = append(sides[i%2].proxies, f.proc)
		}
		run.healthy, err = measureIdle(ctx, sides)
		for i, c := range clusters {
			sides[i].nodes = c.Nodes[:1]
			err = errors.Join(err, c.Nodes[1].Kill(), c.Nodes[2].Kill())
		}
		if err == nil {
			run.outage, err = measureIdle(ctx, sides)
		}
		for _, c := range clusters {
			err = errors.Join(err, c.Launch()) // withClusters takes a dead node for a crash
		}
		return err
	})
}

// idleSide is the running nodes of a cluster, and its proxies.
type idleSide struct {
	nodes   []*nodes.Node
	proxies []*proc.Process
}

func measureIdle(ctx context.Context, sides [3]idleSide) (costs [2]idleCost, _ error) {
	if err := pause(ctx, idleSettle); err != nil {
		return costs, err
	}
	var totals [3]idleCost
	var errs [3]error
	var watching sync.WaitGroup
	for i, side := range sides {
		watching.Go(func() { totals[i], errs[i] = side.watch(ctx) })
	}
	watching.Wait()
	for i, total := range totals[:2] {
		costs[i] = idleCost{
			nodeCPU:     (total.nodeCPU - totals[2].nodeCPU) / idleProxies,
			ownCPU:      total.ownCPU / idleProxies,
			connections: math.Round(total.connections / idleProxies),
		}
	}
	return costs, errors.Join(errs[:]...)
}

// watch returns the cost of an average node, and that of all proxies.
func (s idleSide) watch(ctx context.Context) (idleCost, error) {
	var servers []*proc.Process
	for _, n := range s.nodes {
		servers = append(servers, n.Proc)
	}
	var own time.Duration
	used, err := cpuOf(servers, func() (err error) {
		own, err = cpuOf(s.proxies, func() error { return pause(ctx, idleWindow) })
		return err
	})
	list, listErr := s.nodes[0].Client.ClientList(ctx).Result()
	return idleCost{
		nodeCPU:     micro(used) / idleWindow.Seconds() / float64(len(servers)),
		ownCPU:      micro(own) / idleWindow.Seconds(),
		connections: float64(strings.Count(list, "name=limitd-proxy")),
	}, errors.Join(err, listErr)
}
