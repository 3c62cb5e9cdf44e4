package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"limitd/bench/load"
	"limitd/proc"
)

// route runs one short round of a load on one side of a comparison.
type route func(context.Context) (sample, error)

// sample is what one round has measured. Times are in µs, and CPU times are per call.
type sample struct {
	rate, p50, p99      float64
	leaderCPU, totalCPU float64
	cores               float64 // that the leaders have used
}

// series is the rounds of one side.
type series []sample

func (all series) median(of func(sample) float64) float64 {
	var values []float64
	for _, s := range all {
		values = append(values, of(s))
	}
	return median(values)
}

// figure is the part of a sample that a row compares.
type figure struct {
	unit string
	less bool // is better
	of   func(sample) float64
}

var (
	byRate      = figure{"calls/s", false, func(s sample) float64 { return s.rate }}
	byP50       = figure{"µs at p50", true, func(s sample) float64 { return s.p50 }}
	byP99       = figure{"µs at p99", true, func(s sample) float64 { return s.p99 }}
	byCPU       = figure{"µs of CPU", true, func(s sample) float64 { return s.totalCPU }}
	byLeaderCPU = figure{"µs/call", true, func(s sample) float64 { return s.leaderCPU }}
)

// ratio returns an empty row without a target.
func (f figure) ratio(name, other string) *result {
	return &result{name: name, unit: f.unit, ratio: true, less: f.less, free: true, other: other}
}

// report adds the figure of each round to res, with CPU time and latency as details.
func (f figure) report(res *result, ours, theirs series) {
	for i := range ours {
		res.add(f.of(ours[i]), f.of(theirs[i]))
	}
	if ours[0].p50 == 0 { // the load measures only its one figure
		return
	}
	res.detail("CPU, leader", "%.1f µs", ours.median(byLeaderCPU.of))
	res.detail("CPU, all nodes", "%.1f µs", ours.median(byCPU.of))
	res.detail("CPU, other side", "%.1f µs", theirs.median(byCPU.of))
	res.detail("p50 / p99", "%.2f / %.2f ms", ours.median(byP50.of)/1000, ours.median(byP99.of)/1000)
	res.detail("p50 / p99, other side", "%.2f / %.2f ms", theirs.median(byP50.of)/1000, theirs.median(byP99.of)/1000)
}

// alternate runs short rounds on some routes, after one that warms them up. Each round has a random
// order, so that no side always follows the same other one and meets its background work.
func (e *env) alternate(ctx context.Context, routes ...route) ([]series, error) {
	all := make([]series, len(routes))
	for round := range 1 + e.rounds*shortRounds {
		for _, i := range rand.Perm(len(routes)) {
			s, err := routes[i](ctx)
			if err != nil {
				return nil, err
			}
			if round > 0 {
				all[i] = append(all[i], s)
			}
		}
	}
	return all, nil
}

// compare alternates two routes, and adds their rounds to res.
func (e *env) compare(ctx context.Context, res *result, f figure, ours, theirs route) error {
	sides, err := e.alternate(ctx, ours, theirs)
	if err == nil {
		f.report(res, sides[0], sides[1])
	}
	return err
}

// measureLoad runs one round. The leaders are among the servers.
func measureLoad(leaders, servers []*proc.Process, run func() (*load.Result, error)) (sample, error) {
	var r *load.Result
	var leaderCPU time.Duration
	began := time.Now()
	totalCPU, err := cpuOf(servers, func() (err error) {
		leaderCPU, err = cpuOf(leaders, func() (err error) {
			r, err = run()
			return err
		})
		return err
	})
	if err != nil {
		return sample{}, err
	}
	calls := float64(r.WarmupCalls + r.Allowed + r.Denied)
	return sample{
		rate: r.Rate(), p50: micro(r.Quantile(0.5)), p99: micro(r.Quantile(0.99)),
		leaderCPU: micro(leaderCPU) / calls, totalCPU: micro(totalCPU) / calls,
		cores: float64(leaderCPU) / float64(time.Since(began)),
	}, nil
}

// leastOfQuota is how much of its CPU quota a process must use for the quota to be what limits it.
const leastOfQuota = 0.9

// shareUsed returns the part of a quota, in cores, that the leaders have used. Too little is an error.
func (all series) shareUsed(quota float64) (float64, error) {
	used := all.median(func(s sample) float64 { return s.cores }) / quota
	if used < leastOfQuota {
		return 0, fmt.Errorf("only %.0f%% of a quota of %.2g cores was used, so something else has limited the rate", 100*used, quota)
	}
	return used, nil
}
