package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"limitd/bench/load"
	"limitd/proc/nodes"
)

// sdk is a client of limitd, and the Redis library that a user would otherwise choose.
type sdk struct {
	row, name, library string
	// command returns a program of bench/sdk. It takes the arguments
	// limitd|redis ADDRS CALLERS WARMUP_SECONDS SECONDS, fails unless all calls are admitted,
	// and prints its calls, seconds and CPU seconds after the warm-up.
	command func(context.Context, *env) ([]string, error)
}

func sdkRows() (all []row) {
	for _, s := range []sdk{
		{"node", "Node", "rate-limiter-flexible", nodeCallers},
		{"python-threads", "Python threads", "limits", pythonCallers("threads")},
		{"python-asyncio", "Python asyncio", "limits", pythonCallers("asyncio")},
		{"go", "Go", "redis_rate", goCallers},
	} {
		for _, callers := range []int{1, 50} {
			all = append(all, row{fmt.Sprintf("sdk-%s-%d", s.row, callers), false, func(ctx context.Context, e *env) (*result, error) {
				return s.measure(ctx, e, callers)
			}})
		}
	}
	return all
}

func goCallers(ctx context.Context, e *env) ([]string, error) {
	program, err := e.tool(ctx, "sdk", "sdk", ".")
	return []string{program}, err
}

func pythonCallers(mode string) func(context.Context, *env) ([]string, error) {
	return func(ctx context.Context, _ *env) ([]string, error) {
		for _, python := range []string{"python3-sdk", "python3"} {
			if exec.CommandContext(ctx, python, "-c", "import limits.aio, redis").Run() == nil {
				return []string{"env", "PYTHONPATH=sdk/python/src", python, "-B", "bench/sdk/callers.py", mode}, nil
			}
		}
		return nil, missing("python3 lacks the library to compare with: pip install limits redis")
	}
}

// nodeCallers compiles the SDK into the directory of the run.
func nodeCallers(ctx context.Context, e *env) ([]string, error) {
	const compiler = "sdk/node/node_modules/.bin/tsc"
	for _, needed := range []string{compiler, "e2e/libraries/node/node_modules/rate-limiter-flexible"} {
		if _, err := os.Stat(needed); err != nil {
			return nil, missing("needs Node.js, `npm ci --prefix sdk/node` and `npm ci --prefix e2e/libraries/node`")
		}
	}
	dir := filepath.Join(e.dir, "node-sdk")
	command := []string{"node", "bench/sdk/callers.mjs", filepath.Join(dir, "dist", "index.js")}
	if _, err := os.Stat(filepath.Join(dir, "package.json")); err == nil {
		return command, nil
	}
	if out, err := exec.CommandContext(ctx, compiler, "-p", "sdk/node", "--noCheck", "--outDir", filepath.Join(dir, "dist")).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compile sdk/node: %w: %s", err, out)
	}
	return command, exec.CommandContext(ctx, "cp", "sdk/node/package.json", dir).Run()
}

func (s sdk) measure(ctx context.Context, e *env, callers int) (*result, error) {
	res := byRate.ratio(s.name+", "+callerCount(callers), s.library)
	command, err := s.command(ctx, e)
	if err != nil {
		return res.lacks(err)
	}
	if err := e.baseline.client.FlushAll(ctx).Err(); err != nil {
		return nil, err
	}
	span := e.short(load.Plan{})
	if s.row == "node" {
		span.Warmup = loadWarmup / 2 // for its JIT compiler
	}
	run := func(server, addrs string, all *sdkRuns) error {
		return all.add(ctx, slices.Concat(command, words(fmt.Sprintln(server, addrs, callers, span.Warmup.Seconds(), span.Time.Seconds()))))
	}
	var async, library, synchronous sdkRuns
	configs := []nodes.Config{async50.config(e, e.cluster.Program)}
	err = e.withClusters(ctx, configs, func(clusters []*nodes.Cluster) error {
		for i := range e.rounds * shortRounds {
			leader, err := clusters[0].AwaitReady(ctx)
			if err != nil {
				return err
			}
			if _, err := answeredEarly(ctx, leader, func() error { return run("limitd", addrList(clusters[0]), &async) }); err != nil {
				return err
			}
			if err := run("redis", e.baseline.addr, &library); err != nil {
				return err
			}
			res.add(async.rates[i], library.rates[i])
			if i%shortRounds != 0 {
				continue
			}
			if err := run("limitd", addrList(e.cluster), &synchronous); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	res.detail("Synchronous", "%s calls/s (%.2f ×)", thousands(median(synchronous.rates)), median(synchronous.rates)/median(library.rates))
	res.detail("Caller's CPU", "%.0f µs", median(async.costs))
	res.detail("Caller's CPU, other side", "%.0f µs", median(library.costs))
	return res, nil
}

// sdkRuns are the calls per second, and the CPU time per call in µs, of each run of one side.
type sdkRuns struct{ rates, costs []float64 }

func (r *sdkRuns) add(ctx context.Context, command []string) error {
	var errors bytes.Buffer
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stderr = &errors
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", command, err, &errors)
	}
	var calls, seconds, cpu float64
	if _, err := fmt.Sscan(string(out), &calls, &seconds, &cpu); err != nil || calls == 0 {
		return fmt.Errorf("%s printed %q, not its calls, seconds and CPU seconds", command, out)
	}
	r.rates, r.costs = append(r.rates, calls/seconds), append(r.costs, cpu/calls*1e6)
	return nil
}
