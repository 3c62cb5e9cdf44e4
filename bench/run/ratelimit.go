package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"limitd/proc"
)

// ratelimitConfig has the limit of the load. Its windows are aligned to the clock: a
// year is the longest.
const ratelimitConfig = `domain: bench
descriptors:
  - key: admitted
    rate_limit: {unit: year, requests_per_unit: 1000000}
`

// startRatelimit starts envoyproxy/ratelimit and the Redis that it counts in, which keeps
// nothing on disk.
func startRatelimit(ctx context.Context, parent, program string) (_ *rateLimiter, err error) {
	addrs, err := proc.FreeAddrs(4)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(parent, "ratelimit-")
	if err != nil {
		return nil, err
	}
	if err := writeLimits(dir); err != nil {
		return nil, err
	}
	p := &rateLimiter{addrs: addrs[:1], charged: func(ctx context.Context) (int64, error) { return sumOfKeys(ctx, addrs[1]) }}
	defer func() {
		if err != nil {
			err = errors.Join(err, proc.StopAll(p.procs...))
		}
	}()
	port := make([]string, len(addrs))
	for i, addr := range addrs {
		_, port[i], _ = net.SplitHostPort(addr)
	}
	const host = "127.0.0.1"
	if err := p.startRedis(ctx, dir, addrs[1]); err != nil {
		return nil, err
	}
	env := []string{
		"GRPC_HOST=" + host, "GRPC_PORT=" + port[0], "HOST=" + host, "PORT=" + port[2], "DEBUG_HOST=" + host, "DEBUG_PORT=" + port[3],
		"REDIS_SOCKET_TYPE=tcp", "REDIS_URL=" + addrs[1], "REDIS_POOL_SIZE=50",
		"RUNTIME_ROOT=" + dir, "RUNTIME_SUBDIRECTORY=limits", "RUNTIME_WATCH_ROOT=false",
		"USE_STATSD=false", "LOG_LEVEL=warn",
	}
	server, err := proc.Start("ratelimit", filepath.Join(dir, "log"), env, program)
	if err != nil {
		return nil, err
	}
	p.procs = append([]*proc.Process{server}, p.procs...) // it ends before its Redis does
	return p, proc.Await(ctx, "ratelimit is not ready", readyPatience, func(ctx context.Context) error {
		return healthy(ctx, "http://"+addrs[2]+"/healthcheck")
	}, p.procs...)
}

// writeLimits writes the configuration where ratelimit looks for it below its root.
func writeLimits(root string) error {
	dir := filepath.Join(root, "limits", "config")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "bench.yaml"), []byte(ratelimitConfig), 0o600)
}

// startRedis starts the Redis that ratelimit counts in.
func (p *rateLimiter) startRedis(ctx context.Context, dir, addr string) error {
	server, err := startServer(dir, addr)
	if err != nil {
		return err
	}
	p.procs = append(p.procs, server)
	client := newClient(addr)
	defer client.Close()
	return proc.Await(ctx, "the redis-server of ratelimit does not answer", readyPatience, func(ctx context.Context) error { return client.Ping(ctx).Err() }, server)
}

// sumOfKeys adds up all values of a Redis.
func sumOfKeys(ctx context.Context, addr string) (int64, error) {
	client := newClient(addr)
	defer client.Close()
	const script = `local sum = 0
for _, key in ipairs(redis.call("KEYS", "*")) do sum = sum + redis.call("GET", key) end
return sum`
	return client.Eval(ctx, script, nil).Int64()
}

// healthy fails unless url answers with status 200.
func healthy(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	r, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, r.Status)
	}
	return nil
}
