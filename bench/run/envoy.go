package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"limitd/bench/load"
	"limitd/client"
	"limitd/internal/api/envoyconf"
	"limitd/proc"
	"limitd/proc/nodes"
)

// envoyRow compares HTTP requests through an Envoy that asks limitd with those through an Envoy
// that asks envoyproxy/ratelimit. With holds, the other Envoy has no rate limit filter.
type envoyRow struct {
	Async, Holds bool
	LeaderOnly   bool // otherwise Envoy asks all nodes in turn
}

// holdsPolicy has the limit of ratelimitConfig, and charges it like a token budget.
const holdsPolicy = `[policy.bench]
headers = "retry-after"
on_expiry = "charge"
rule = [{name = "admitted", by = "admitted", limits = "fixed:1000000/year", charge = "commit"}]
`

// pacedLoad is far below what a gateway can serve, so that its latency is not mostly queueing.
var pacedLoad = load.Plan{Rate: 200, Warmup: loadWarmup / 2, Time: 4 * time.Second}

func (r envoyRow) result() *result {
	res := &result{unit: "requests/s", ratio: true, free: true, other: "ratelimit"}
	switch {
	case r.Holds:
		res.name = "holds"
		res.other = "no filter"
	case r.LeaderOnly:
		res.name = "async, at the leader"
	case r.Async:
		res.name = "async"
	default:
		res.name = "sync"
	}
	return res
}

func (r envoyRow) measure(ctx context.Context, e *env) (*result, error) {
	res := r.result()
	if err := canIsolate(ctx); err != nil {
		return res.lacks(err)
	}
	job := isolatedJob{Row: r, Dir: e.dir, Limitd: e.cluster.Program, Rounds: e.rounds, Scale: e.scale}
	if !r.Holds {
		var err error
		job.Ratelimit, err = e.tool(ctx, "ratelimit", "peers/ratelimit", "github.com/envoyproxy/ratelimit/src/service_cmd")
		if err != nil {
			return res.lacks(err)
		}
	}
	return res, job.run(ctx, res)
}

// policy is limitd's document for the row.
func (r envoyRow) policy() (string, error) {
	if r.Holds {
		return holdsPolicy, nil
	}
	domains, err := envoyconf.Read([]byte(ratelimitConfig))
	if err != nil {
		return "", err
	}
	document, _, err := envoyconf.Convert(domains)
	return string(document), err
}

// measure starts three nodes with gRPC listeners and the row's policy, and compares them with the other side.
func (job isolatedJob) measure(ctx context.Context, res *result) error {
	e := &env{dir: job.Dir, scale: job.Scale}
	document, err := job.Row.policy()
	if err != nil {
		return err
	}
	addrs, err := proc.FreeAddrs(3)
	if err != nil {
		return err
	}
	index := map[string]int{"n1": 0, "n2": 1, "n3": 2}
	cfg := nodes.Config{Program: job.Limitd, Args: func(n *nodes.Node) []string {
		args := []string{"--grpc-listen", addrs[index[n.ID]]}
		if job.Row.Async {
			args = append(args, asyncFlags...)
		}
		return args
	}}
	return e.onNewCluster(ctx, cfg, func(e *env, leader *nodes.Node) error {
		err := proc.Await(ctx, "the policy is refused", readyPatience, func(ctx context.Context) error {
			return leader.Client.Do(ctx, "RL.POLICY", "SET", document).Err()
		})
		if err != nil {
			return err
		}
		ours := &rateLimiter{addrs: addrs, procs: e.cluster.Procs(), charged: func(ctx context.Context) (int64, error) {
			return settledUnits(ctx, leader)
		}}
		if job.Row.LeaderOnly {
			ours.addrs = []string{addrs[index[leader.ID]]}
		}
		compare := func() error { return job.compare(ctx, e, ours, res) }
		if !job.Row.Async {
			return compare()
		}
		early, err := answeredEarly(ctx, leader, compare)
		res.note("%d calls answered early", early)
		return err
	})
}

// settledUnits sums the counters of the policy. A live hold is an error.
func settledUnits(ctx context.Context, leader *nodes.Node) (int64, error) {
	c, err := client.New(client.Options{Addrs: []string{leader.Addr}})
	if err != nil {
		return 0, err
	}
	defer c.Close()
	rows, err := c.Usage(ctx, client.UsageQuery{Policy: "bench"})
	if err != nil {
		return 0, err
	}
	var used, held int64
	for _, row := range rows {
		used += row.Used
		held += row.Held
	}
	if held > 0 {
		return 0, fmt.Errorf("%d holds were not settled", held)
	}
	return used, nil
}

// compare starts a gateway for each side, and loads them in turn.
func (job isolatedJob) compare(ctx context.Context, e *env, limitd *rateLimiter, res *result) (err error) {
	var other *rateLimiter
	if !job.Row.Holds {
		other, err = startRatelimit(ctx, job.Dir, job.Ratelimit)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, proc.StopAll(other.procs...)) }()
	}
	ours, err := startGateway(ctx, job.Dir, limitd, job.Row.Holds)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, ours.stop()) }()
	theirs, err := startGateway(ctx, job.Dir, other, false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, theirs.stop()) }()

	var ourCPU, theirCPU, envoyCPU []float64
	for range job.Rounds * shortRounds {
		a, b, err := driveBoth(ctx, ours, theirs, e.short(load.Plan{}))
		if err != nil {
			return err
		}
		res.add(a.Rate(), b.Rate())
		ourCPU = append(ourCPU, a.limiterCPU)
		theirCPU = append(theirCPU, b.limiterCPU)
		envoyCPU = append(envoyCPU, a.envoyCPU)
		res.note("p50 %v and %v; p99 %v and %v; CPU time per request: limiter %.0f and %.0f µs, Envoy %.0f and %.0f µs",
			a.Quantile(0.5), b.Quantile(0.5), a.Quantile(0.99), b.Quantile(0.99), a.limiterCPU, b.limiterCPU, a.envoyCPU, b.envoyCPU)
	}
	res.detail("CPU, all nodes", "%.0f µs", median(ourCPU))
	res.detail("CPU, other limiter", "%.0f µs", median(theirCPU))
	res.detail("CPU, Envoy", "%.0f µs", median(envoyCPU))
	if job.Row.Holds {
		if err := noteAddedLatency(ctx, ours, theirs, job.Rounds, res); err != nil {
			return err
		}
	}
	res.note("limitd charged one unit for each of its %d requests", ours.served.Load())
	return nil
}

func driveBoth(ctx context.Context, ours, theirs *gateway, p load.Plan) (a, b traffic, err error) {
	a, err = ours.drive(ctx, p)
	if err != nil {
		return a, b, err
	}
	b, err = theirs.drive(ctx, p)
	return a, b, err
}

// noteAddedLatency reports how much longer a request of pacedLoad takes through ours.
func noteAddedLatency(ctx context.Context, ours, theirs *gateway, rounds int, res *result) error {
	var p50, p99 []float64
	for range rounds {
		a, b, err := driveBoth(ctx, ours, theirs, pacedLoad)
		if err != nil {
			return err
		}
		p50 = append(p50, micro(a.Quantile(0.5)-b.Quantile(0.5))/1000)
		p99 = append(p99, micro(a.Quantile(0.99)-b.Quantile(0.99))/1000)
	}
	res.note("added latency of each round, in ms: p50 %.1f, p99 %.1f", p50, p99)
	res.remark = fmt.Sprintf("at %.0f requests/s, holds add %.1f ms to p50 and %.1f ms to p99.", pacedLoad.Rate, median(p50), median(p99))
	return nil
}
