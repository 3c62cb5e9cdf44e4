package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/proc"
)

// peerFailover is a row for another server. kill starts a new cluster each time.
func peerFailover(name, settings string, kill func(context.Context, *env) (time.Duration, error)) func(context.Context, *env) (*result, error) {
	return func(ctx context.Context, e *env) (*result, error) {
		res := &result{name: name, unit: "s", digits: 3, free: true, notes: []string{settings}}
		for range e.rounds {
			took, err := kill(ctx, e)
			if err != nil {
				return res.lacks(err)
			}
			res.add(took.Seconds())
		}
		return res, nil
	}
}

var etcdFailover = peerFailover("etcd: failover after kill -9 of the leader",
	"three nodes with default settings (heartbeat 100 ms, election timeout 1 s); puts through a follower", killEtcd)

func killEtcd(ctx context.Context, e *env) (_ time.Duration, err error) {
	p, err := startEtcd(ctx, e)
	if err != nil {
		return 0, err
	}
	defer func() {
		for _, node := range p.procs { // on SIGTERM a leader waits to hand over
			err = errors.Join(err, node.Kill())
		}
	}()
	if err := pause(ctx, failoverSettle); err != nil {
		return 0, err
	}
	for i, addr := range p.addrs {
		metrics, err := httpGet(ctx, "http://"+addr+"/metrics")
		if err != nil {
			return 0, err
		}
		if bytes.Contains(metrics, []byte("\netcd_server_is_leader 1")) {
			return outage(ctx, p.procs[i].Kill, func(ctx context.Context) error {
				_, err := httpDo(ctx, http.MethodPost, "http://"+p.addrs[(i+1)%3]+"/v3/kv/put", `{"key":"aw==","value":"dg=="}`)
				return err
			})
		}
	}
	return 0, errors.New("etcd has no leader")
}

const sentinelConfig = `bind %s
port %s
dir %q
sentinel monitor bench %s %s 2
sentinel down-after-milliseconds bench 1000
sentinel failover-timeout bench 3000
`

var sentinelFailover = peerFailover("Redis Sentinel: failover after kill -9 of the primary",
	"two replicas, three Sentinels, quorum 2, down-after-milliseconds 1000 (default 30000), failover-timeout 3000 (default 180000); each call asks a Sentinel for the primary", killRedisPrimary)

func killRedisPrimary(ctx context.Context, e *env) (_ time.Duration, err error) {
	t, err := startTrio(ctx, e.dir)
	if err != nil {
		return 0, err
	}
	defer func() {
		for _, p := range t.procs { // on SIGTERM a primary waits for its replicas
			err = errors.Join(err, p.Kill())
		}
	}()
	addrs, err := proc.FreeAddrs(3)
	if err != nil {
		return 0, err
	}
	var sentinels []*redis.SentinelClient
	for _, addr := range addrs {
		p, err := startSentinel(e.dir, addr, t.addr)
		if err != nil {
			return 0, err
		}
		s := redis.NewSentinelClient(&redis.Options{Addr: addr, Protocol: 2, DisableIdentity: true})
		defer s.Close()
		t.procs, sentinels = append(t.procs, p), append(sentinels, s)
	}
	err = proc.Await(ctx, "the Sentinels are not ready", readyPatience, func(ctx context.Context) error {
		for _, s := range sentinels {
			if m, err := s.Master(ctx, "bench").Result(); err != nil || m["num-slaves"] != "2" || m["num-other-sentinels"] != "2" {
				return errors.Join(err, fmt.Errorf("one reports %v", m))
			}
		}
		return pause(ctx, failoverSettle)
	}, t.procs...)
	if err != nil {
		return 0, err
	}
	var turn atomic.Int64
	return outage(ctx, t.procs[0].Kill, func(ctx context.Context) error {
		addr, err := sentinels[turn.Add(1)%3].GetMasterAddrByName(ctx, "bench").Result()
		if err != nil {
			return err
		}
		primary := newClient(strings.Join(addr, ":"))
		defer primary.Close()
		return primary.Incr(ctx, "failover").Err()
	})
}

func startSentinel(parent, addr, primary string) (*proc.Process, error) {
	dir, err := os.MkdirTemp(parent, "sentinel")
	if err != nil {
		return nil, err
	}
	host, port, _ := net.SplitHostPort(addr)
	primaryHost, primaryPort, _ := net.SplitHostPort(primary)
	file := filepath.Join(dir, "sentinel.conf")
	if err := os.WriteFile(file, fmt.Appendf(nil, sentinelConfig, host, port, dir, primaryHost, primaryPort), 0o600); err != nil {
		return nil, err
	}
	return proc.Start("Sentinel", filepath.Join(dir, "log"), nil, "redis-server", file, "--sentinel")
}
