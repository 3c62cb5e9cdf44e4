package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/bench"
	"limitd/bench/load"
	"limitd/internal/base/osutil"
	"limitd/internal/testutil/launch"
	"limitd/jepsen/lab"
	"limitd/proc"
	"limitd/proc/nodes"
)

// front is a proxy in front of a cluster or of Redis.
type front struct {
	addr string
	proc *proc.Process
}

// startFront runs the command argv, a proxy that listens on addr, until killProxies.
func (e *env) startFront(ctx context.Context, addr string, argv ...string) (*front, error) {
	p, err := proc.Start("proxy", filepath.Join(e.dir, "proxy-"+addr+".log"), nil, argv[0], argv[1:]...)
	if err != nil {
		return nil, err
	}
	e.proxies = append(e.proxies, p)
	// twemproxy closes a connection on HELLO, which go-redis sends first.
	ping := func(ctx context.Context) error {
		return exec.CommandContext(ctx, "redis-cli", "-e", "-u", "redis://"+addr, "PING").Run()
	}
	return &front{addr, p}, proc.Await(ctx, argv[0]+" does not answer", nodes.Patience, ping, p)
}

func (e *env) killProxies() {
	for _, p := range e.proxies {
		p.Kill() // twemproxy does not exit cleanly on SIGTERM
	}
	e.proxies = nil
}

// startProxy puts `limitd proxy`, from the same binary as the nodes, in front of c.
func (e *env) startProxy(ctx context.Context, c *nodes.Cluster) (*front, error) {
	listen, err := proc.FreeAddrs(1)
	if err != nil {
		return nil, err
	}
	argv := []string{c.Program, "proxy", "--addr", addrList(c), "--listen", listen[0]}
	if c.TLS != nil {
		argv = append(argv, "--cacert", e.ca.CertFile)
	}
	return e.startFront(ctx, listen[0], argv...)
}

// frozenBetweenRounds stops the proxies of a route while the other sides run, which would otherwise pay
// for their probes.
func frozenBetweenRounds(proxies []*front, round route) route {
	signal := func(sig syscall.Signal) {
		for _, f := range proxies {
			f.proc.Signal(sig) // if it has died, the load fails
		}
	}
	return func(ctx context.Context) (sample, error) {
		signal(syscall.SIGCONT)
		defer signal(syscall.SIGSTOP)
		osutil.Sleep(ctx, 100*time.Millisecond) // they find the leader again
		return round(ctx)
	}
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

// startTwemproxy puts twemproxy in front of the baseline.
func (e *env) startTwemproxy(ctx context.Context) (*front, error) {
	addrs, err := proc.FreeAddrs(2)
	if err != nil {
		return nil, err
	}
	statsHost, statsPort, err := net.SplitHostPort(addrs[1])
	if err != nil {
		return nil, err
	}
	file := filepath.Join(e.dir, "twemproxy")
	if err := os.WriteFile(file+".yml", fmt.Appendf(nil, twemproxyConfig, addrs[0], e.baseline.addr), 0o600); err != nil {
		return nil, err
	}
	argv := []string{"nutcracker", "--conf-file", file + ".yml", "--output", file + ".log", "--pid-file", file + ".pid",
		"--stats-addr", statsHost, "--stats-port", statsPort}
	return e.startFront(ctx, addrs[0], argv...)
}

// againstTwemproxy compares the rate with that of the script on Redis behind twemproxy.
func (w workload) againstTwemproxy(ctx context.Context, e *env) (*result, error) {
	if err := installed("nutcracker", "apt-get install nutcracker"); err != nil {
		return byRate.ratio(w.String(), "twemproxy").lacks(err)
	}
	b := e.baseline
	f, err := e.startTwemproxy(ctx)
	if err := errors.Join(err, b.client.FlushAll(ctx).Err()); err != nil {
		return nil, err
	}
	return w.against(ctx, e, "twemproxy", e.toServers(w.plan(f.addr, b.call()...), b.proc, f.proc))
}

// proxyShare is so small a part of a core that the nodes and the load can keep the proxy busy.
const proxyShare = 0.2

// proxyCeiling measures the rate at which the proxy is the bottleneck, and scales it to a whole core.
func proxyCeiling(ctx context.Context, e *env) (*result, error) {
	w := workload{conns: 200, script: true, async: true, tls: true}
	res := &result{name: "a saturated proxy: " + w.String(), unit: "calls/s per core", free: true, digits: -1}
	return res, e.withClusters(ctx, []nodes.Config{w.config(e, e.cluster.Program)}, func(c []*nodes.Cluster) (err error) {
		f, err := e.startProxy(ctx, c[0])
		if err := errors.Join(err, c[0].Nodes[0].Client.ScriptLoad(ctx, bench.GCRA).Err()); err != nil {
			return err
		}
		remove, err := lab.LimitCPU(f.proc.PID(), proxyShare)
		if err != nil {
			return fmt.Errorf("CPU quotas need root and cgroups: %w", err)
		}
		defer func() { err = errors.Join(err, f.proc.Kill(), remove()) }()
		p := underQuota(w.plan(f.addr, e.baseline.call()...))
		sides, err := e.alternate(ctx, func(ctx context.Context) (sample, error) {
			return measureLoad([]*proc.Process{f.proc}, nil, func() (*load.Result, error) { return drive(ctx, p, true) })
		})
		if err != nil {
			return err
		}
		for _, s := range sides[0] {
			res.add(s.rate / proxyShare)
		}
		used, err := sides[0].shareUsed(proxyShare)
		res.remark = fmt.Sprintf("the proxy had %g of a core, and used %.0f%% of that.", proxyShare, 100*used)
		return err
	})
}

const idleConnections = 1000

// proxyMemory starts a new proxy in each round.
func proxyMemory(ctx context.Context, e *env) (*result, error) {
	res := &result{name: fmt.Sprintf("the proxy with %d idle connections", idleConnections), unit: "MB", bound: 50, worst: true, digits: 1}
	for range e.rounds {
		f, err := e.startProxy(ctx, e.cluster)
		if err != nil {
			return nil, err
		}
		if err := f.idleMemory(ctx, res); err != nil {
			return nil, err
		}
		e.killProxies()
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
