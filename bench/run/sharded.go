package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"limitd/bench"
	"limitd/internal/base/shards"
	"limitd/jepsen/lab"
	"limitd/proc/nodes"
	"limitd/proc/ports"
)

// sharded is some clusters behind one `limitd proxy --cluster`. The first is shard 0, and the others wait for a split.
type sharded struct {
	clusters []*nodes.Cluster
	ports    []string       // of the proxy, by shard
	slots    []shards.Range // of the shards so far
	proxy    *front
	quotas   []func() error // each removes a control group
}

// withSharded runs use with room for n shards. A timeout other than 0 replaces those of the nodes and the proxy.
func (e *env) withSharded(ctx context.Context, n int, timeout time.Duration, use func(*sharded) error) (err error) {
	var nodeFlags, proxyFlags []string
	if timeout > 0 {
		file := filepath.Join(e.dir, "shards.toml")
		if err := os.WriteFile(file, fmt.Appendf(nil, "[limits]\nrequest_timeout = %q\n", timeout), 0o600); err != nil {
			return err
		}
		nodeFlags, proxyFlags = []string{"--config", file}, []string{"--timeout", (2 * timeout).String()}
	}
	s := &sharded{slots: []shards.Range{shards.All}}
	defer func() {
		for _, c := range s.clusters {
			err = errors.Join(err, discard(c))
		}
		for _, remove := range s.quotas {
			err = errors.Join(err, remove())
		}
	}()
	for range n {
		c, err := e.newCluster(nodes.Config{Program: e.cluster.Program})
		if err != nil {
			return err
		}
		s.clusters = append(s.clusters, c)
		if err := launchEmpty(c, nodeFlags); err != nil {
			return err
		}
	}
	if err := s.enable(ctx); err != nil {
		return err
	}
	s.ports, err = consecutiveAddrs(n)
	if err != nil {
		return err
	}
	first := s.clusters[0]
	argv := []string{first.Program, "proxy", "--cluster", "--addr", addrList(first), "--listen", s.ports[0]}
	s.proxy, err = e.startFront(ctx, s.ports[0], append(argv, proxyFlags...)...)
	if err != nil {
		return err
	}
	defer s.proxy.proc.Kill()
	return use(s)
}

func launchEmpty(c *nodes.Cluster, flags []string) error {
	var peers []string
	for _, n := range c.Nodes {
		peers = append(peers, n.Peer)
	}
	for _, n := range c.Nodes {
		own := []string{"--node", n.ID, "--data-dir", n.Data, "--listen", n.Addr, "--peer-listen", n.Peer, "--discover", strings.Join(peers, ",")}
		if err := n.Serve(c.Program, append(own, flags...)...); err != nil {
			return err
		}
	}
	return nil
}

// consecutiveAddrs reserves n consecutive ports until the process ends.
func consecutiveAddrs(n int) (addrs []string, err error) {
	next := 0
	for range 100 * n {
		var r ports.Reservation
		r, err = ports.Reserve(ports.Loopback, next)
		if err != nil {
			addrs, next = nil, 0
			continue
		}
		next = r.Port + 1
		addrs = append(addrs, fmt.Sprint("127.0.0.1:", r.Port))
		if len(addrs) == n {
			return addrs, nil
		}
	}
	return nil, errors.Join(fmt.Errorf("no %d consecutive ports are free", n), err)
}

// cli runs a command of limitd at a shard.
func (s *sharded) cli(ctx context.Context, shard int, args ...string) (string, error) {
	c := s.clusters[shard]
	out, err := exec.CommandContext(ctx, c.Program, append(args, "--addr", addrList(c))...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("limitd %v: %w: %s", args, err, out)
	}
	return string(out), nil
}

func (s *sharded) enable(ctx context.Context) error {
	if _, err := s.cli(ctx, 0, "cluster", "init"); err != nil {
		return err
	}
	leader, err := s.clusters[0].AwaitReady(ctx)
	if err != nil {
		return err
	}
	if err := leader.Client.ScriptLoad(ctx, bench.GCRA).Err(); err != nil {
		return err
	}
	_, err = s.cli(ctx, 0, "shard", "enable")
	return err
}

// split halves a shard, and returns the command's output.
func (s *sharded) split(ctx context.Context, source int) (string, error) {
	to := s.clusters[len(s.slots)]
	staying, moving := s.slots[source].Halves()
	s.slots[source] = staying
	s.slots = append(s.slots, moving)
	return s.cli(ctx, source, "shard", "split", "--allow-pause", "--to", addrList(to))
}

// limitCPU gives each node a share of one processor.
func (s *sharded) limitCPU(share float64) error {
	for _, c := range s.clusters {
		for _, p := range c.Procs() {
			remove, err := lab.LimitCPU(p.PID(), share)
			if err != nil {
				return fmt.Errorf("CPU quotas need root and cgroups: %w", err)
			}
			s.quotas = append(s.quotas, remove)
		}
	}
	return nil
}

// keysIn returns those of the workload's keys that are in some slots.
func keysIn(slots shards.Range) (keys []string) {
	for i := range workloadKeys {
		if key := keyName(i); slots.Has(shards.Slot([]byte(key))) {
			keys = append(keys, key)
		}
	}
	return keys
}
