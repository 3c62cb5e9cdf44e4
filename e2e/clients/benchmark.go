package main

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"limitd/proc/nodes"
)

// redis-benchmark shows no replies and stops at the first error, so that the
// server says what it has charged, after a part of the limit and after three times as much.

// benchmark sends a command n times on one connection, and returns the longest latency.
func benchmark(ctx context.Context, addr string, as login, n, depth int, command []any, more ...string) (time.Duration, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return 0, err
	}
	args := []string{"-h", host, "-p", port, "-c", "1", "--csv", "-n", fmt.Sprint(n), "-P", fmt.Sprint(depth)}
	if as.user != "" {
		args = append(args, "--user", as.user)
	}
	if as.password != "" {
		args = append(args, "-a", as.password)
	}
	args = append(args, more...)
	for _, word := range command {
		args = append(args, fmt.Sprint(word))
	}
	out, err := exec.CommandContext(ctx, "redis-benchmark", args...).CombinedOutput()
	longest := maxLatency.FindSubmatch(out)
	if err != nil || longest == nil || strings.Contains(string(out), "rror") {
		return 0, fmt.Errorf("redis-benchmark %v: %v\n%s", args, err, out)
	}
	return time.ParseDuration(string(longest[1]) + "ms")
}

// maxLatency finds the last column of the CSV.
var maxLatency = regexp.MustCompile(`"max_latency_ms"\n.*"([0-9.]+)"\n`)

// charge is benchmark for a key with a daily limit.
func charge(ctx context.Context, at *nodes.Node, as login, n, depth int, key string, limit int, more ...string) error {
	_, err := benchmark(ctx, at.Addr, as, n, depth, []any{"CL.THROTTLE", key, limit - 1, 1, 86400}, more...)
	return err
}

func benchmarkVersion(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "redis-benchmark", "--version").Output()
	if err != nil {
		return "", err
	}
	return strings.Fields(string(out))[1], nil
}

// generateOnce makes one call by each protocol.
func (m *matrix) generateOnce(ctx context.Context, r *row, at *nodes.Node, as login) error {
	version, err := benchmarkVersion(ctx)
	if err != nil {
		return err
	}
	r.version, r.resp = version, "2 and RESP3"
	key := "connect:redis-benchmark:" + as.user + as.password
	if err := charge(ctx, at, as, 1, 1, key, m.limit); err != nil {
		return err
	}
	if err := charge(ctx, at, as, 1, 1, key, m.limit, "-3"); err != nil {
		return err
	}
	return left(ctx, at, int64(m.limit-2), "CL.THROTTLE", key, m.limit-1, 1, 86400, 0)
}

// generate makes 3·limit calls, one by one or in pipelines.
func (m *matrix) generate(ctx context.Context, r *row, at *nodes.Node, what cell) error {
	limit, depth := m.limit, 1
	if what == pipeline {
		limit = m.pipelined / 3
		depth = limit / 3
	}
	key, part := keysFor(r, what, 0).plain, limit/3
	if err := charge(ctx, at, login{}, part, depth, key, limit); err != nil {
		return err
	}
	if err := left(ctx, at, int64(limit-part), "CL.THROTTLE", key, limit-1, 1, 86400, 0); err != nil {
		return err
	}
	if err := charge(ctx, at, login{}, 3*limit-part, depth, key, limit); err != nil {
		return err
	}
	return left(ctx, at, 0, "CL.THROTTLE", key, limit-1, 1, 86400, 0)
}
