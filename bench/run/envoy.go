package main

import (
	"context"
	"errors"
	"os"

	"limitd/internal/api/envoyconf"
	"limitd/proc"
	"limitd/proc/nodes"
)

// withGRPC runs measure on three more nodes that have the limits of ratelimitConfig, a gRPC
// listener and more flags. addr is the leader's listener.
func (e *env) withGRPC(ctx context.Context, more []string, measure func(addr string, procs []*proc.Process, leader *nodes.Node) error) (err error) {
	addrs, noPorts := proc.FreeAddrs(3)
	dir, noDir := os.MkdirTemp(e.dir, "gateway")
	domains, unread := envoyconf.Read([]byte(ratelimitConfig))
	document, _, err := envoyconf.Convert(domains)
	if err := errors.Join(noPorts, noDir, unread, err); err != nil {
		return err
	}
	index := map[string]int{"n1": 0, "n2": 1, "n3": 2}
	c, err := nodes.New(nodes.Config{Dir: dir, Program: e.cluster.Program, Args: func(n *nodes.Node) []string { return append([]string{"--grpc-listen", addrs[index[n.ID]]}, more...) }})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	leader, err := c.Start(ctx)
	if err != nil {
		return err
	}
	err = proc.Await(ctx, "the policies are refused", readyPatience, func(ctx context.Context) error {
		return leader.Client.Do(ctx, "RL.POLICY", "SET", document).Err()
	})
	if err != nil {
		return err
	}
	return measure(addrs[index[leader.ID]], c.Procs(), leader)
}

// pairs measures both sides in turn, with the CPU time of their servers.
func (e *env) pairs(res *result, procs [2][]*proc.Process, run func(side int) (float64, error)) error {
	for range e.rounds {
		var rate, cost [2]float64
		for side := range 2 {
			cpu, err := cpuOf(procs[side], func() (err error) {
				rate[side], err = run(side)
				return err
			})
			if err != nil {
				return err
			}
			cost[side] = e.perCall(cpu, rate[side])
		}
		res.add(rate[:]...)
		res.note("server CPU time per call: about %.0f and %.0f µs", cost[0], cost[1])
	}
	return nil
}

// envoyMode compares gRPC admissions at the leader, in one durability mode, with envoyproxy/ratelimit.
func envoyMode(async bool, start starter) func(context.Context, *env) (*result, error) {
	return func(ctx context.Context, e *env) (res *result, err error) {
		mode, flags := "synchronous", []string(nil)
		if async {
			mode, flags = "asynchronous", asyncFlags
		}
		res = &result{name: "Envoy's API, " + mode + ", 50 callers, all admitted / envoyproxy/ratelimit", unit: "calls/s", ratio: true, free: true, other: "ratelimit"}
		theirs, err := start(ctx, e)
		if err != nil {
			return res.lacks(err)
		}
		defer func() { err = errors.Join(err, theirs.stop()) }()
		return res, e.withGRPC(ctx, flags, func(addr string, procs []*proc.Process, leader *nodes.Node) error {
			sides := [2]string{addr, theirs.addr}
			var p99 [2][]float64
			err := e.pairs(res, [2][]*proc.Process{procs, theirs.procs}, func(side int) (_ float64, err error) {
				var counts *counted
				run := func() (err error) {
					counts, err = e.drivePeer(ctx, sides[side])
					return err
				}
				if async && side == 0 {
					_, err = answeredEarly(ctx, leader, run)
				} else {
					err = run()
				}
				if err != nil {
					return 0, err
				}
				p99[side] = append(p99[side], micro(counts.P99)/1000)
				return counts.Rate, counts.check()
			})
			if err == nil {
				res.note("p99 in ms, where Envoy's default timeout is 20: limitd %.1f (rounds: %.1f), ratelimit %.1f", median(p99[0]), p99[0], median(p99[1]))
			}
			return err
		})
	}
}
