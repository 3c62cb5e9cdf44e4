package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/testutil/launch"
	"limitd/proc"
	"limitd/proc/nodes"
)

// front is a proxy in front of a cluster or of Redis.
type front struct {
	addr string
	proc *proc.Process
}

// withFront runs use while the command argv, a proxy that listens on addr, runs. Its log is in dir.
func withFront(ctx context.Context, dir, addr string, argv []string, use func(*front) error) error {
	p, err := proc.Start("proxy", filepath.Join(dir, "proxy.log"), nil, argv[0], argv[1:]...)
	if err != nil {
		return err
	}
	defer p.Kill() // twemproxy does not exit cleanly on SIGTERM
	// twemproxy closes a connection on HELLO, which go-redis sends first.
	ping := func(ctx context.Context) error {
		return exec.CommandContext(ctx, "redis-cli", "-e", "-u", "redis://"+addr, "PING").Run()
	}
	if err := proc.Await(ctx, argv[0]+" does not answer", nodes.Patience, ping, p); err != nil {
		return err
	}
	return use(&front{addr, p})
}

// withProxy runs use while `limitd proxy`, from the same binary as the nodes, is in front of c.
func withProxy(ctx context.Context, c *nodes.Cluster, use func(*front) error) error {
	listen, err := proc.FreeAddrs(1)
	if err != nil {
		return err
	}
	argv := []string{c.Program, "proxy", "--addr", addrList(c), "--listen", listen[0]}
	return withFront(ctx, c.Dir, listen[0], argv, use)
}

// addrList is the value of --addr for a cluster.
func addrList(c *nodes.Cluster) string {
	var addrs []string
	for _, n := range c.Nodes {
		addrs = append(addrs, n.Addr)
	}
	return strings.Join(addrs, ",")
}

const twemproxyConfig = `bench:
  listen: %s
  redis: true
  servers:
    - %s:1
`

// withTwemproxy runs use while twemproxy is in front of the baseline.
func (e *env) withTwemproxy(ctx context.Context, use func(*front) error) error {
	addrs, err := proc.FreeAddrs(2)
	if err != nil {
		return err
	}
	statsHost, statsPort, err := net.SplitHostPort(addrs[1])
	if err != nil {
		return err
	}
	file := filepath.Join(e.dir, "twemproxy")
	if err := os.WriteFile(file+".yml", fmt.Appendf(nil, twemproxyConfig, addrs[0], e.baseline.addr), 0o600); err != nil {
		return err
	}
	argv := []string{"nutcracker", "--conf-file", file + ".yml", "--output", file + ".log", "--pid-file", file + ".pid",
		"--stats-addr", statsHost, "--stats-port", statsPort}
	return withFront(ctx, e.dir, addrs[0], argv, use)
}

// againstTwemproxy compares the rate with that of the script on Redis behind twemproxy.
func (w workload) againstTwemproxy(bound, stretch float64) measurement {
	return func(ctx context.Context, e *env) (*result, error) {
		res := &result{name: w.String(), unit: "calls/s", ratio: true, bound: bound, stretch: stretch, other: "twemproxy"}
		if err := installed("nutcracker", "apt-get install nutcracker"); err != nil {
			return res.lacks(err)
		}
		b := e.baseline
		if err := b.client.FlushAll(ctx).Err(); err != nil {
			return nil, err
		}
		return res, e.withTwemproxy(ctx, func(f *front) error {
			return w.compare(ctx, e, res, e.toRedis(w.plan(f.addr, b.call()...), b.proc, f.proc))
		})
	}
}

const idleConnections = 1000

// proxyMemory starts a new proxy in each round.
func proxyMemory(ctx context.Context, e *env) (*result, error) {
	res := &result{name: fmt.Sprintf("the proxy with %d idle connections", idleConnections), unit: "MB", bound: 50, worst: true, digits: 1}
	for range e.rounds {
		if err := withProxy(ctx, e.cluster, func(f *front) error { return f.idleMemory(ctx, res) }); err != nil {
			return nil, err
		}
	}
	return res, nil
}

// idleMemory adds the memory of the proxy to res, a second after each connection has made a call.
func (f *front) idleMemory(ctx context.Context, res *result) error {
	empty, err := launch.Memory(f.proc.PID(), "VmRSS")
	if err != nil {
		return err
	}
	client := redis.NewClient(&redis.Options{Addr: f.addr, PoolSize: idleConnections, MaxRetries: -1})
	defer client.Close()
	for i := range idleConnections {
		conn := client.Conn() // has a connection to itself until it is closed
		defer conn.Close()
		if err := conn.Do(ctx, anys(words("CL.THROTTLE "+keyName(i)+" "+withRoom))...).Err(); err != nil {
			return err
		}
	}
	if err := pause(ctx, time.Second); err != nil {
		return err
	}
	if open := client.PoolStats().TotalConns; open != idleConnections {
		return fmt.Errorf("%d connections are open, not %d", open, idleConnections)
	}
	resident, err := launch.Memory(f.proc.PID(), "VmRSS")
	if err != nil {
		return err
	}
	anonymous, err := rssAnon(f.proc)
	if err != nil {
		return err
	}
	res.add(float64(resident) / 1e6)
	if float64(resident)/1e6 == res.value() { // the worst round so far
		res.remark = fmt.Sprintf("%.1f MB are the proxy's own (RssAnon), and the rest is shared pages of its file.", float64(anonymous)/1e6)
	}
	res.note("%.1f MB without connections; with them, RssAnon is %.1f MB", float64(empty)/1e6, float64(anonymous)/1e6)
	return nil
}
