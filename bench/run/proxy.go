package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/proc"
	"limitd/proc/nodes"
)

// front is a proxy in front of a cluster.
type front struct {
	addr string
	proc *proc.Process
}

// withFront runs use while a proxy runs. command returns the program and arguments for an address.
func withFront(ctx context.Context, c *nodes.Cluster, name string, command func(*nodes.Cluster, string) ([]string, error), use func(*front) error) (err error) {
	addrs, err := proc.FreeAddrs(1)
	if err != nil {
		return err
	}
	argv, err := command(c, addrs[0])
	if err != nil {
		return err
	}
	p, err := proc.Start(name, filepath.Join(c.Dir, name+".log"), nil, argv[0], argv[1:]...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Stop()) }()
	client := nodes.NewClient(addrs[0], "")
	err = proc.Await(ctx, name+" does not answer", nodes.Patience, func(ctx context.Context) error { return client.Ping(ctx).Err() }, p)
	if err := errors.Join(err, client.Close()); err != nil {
		return err
	}
	return use(&front{addrs[0], p})
}

func proxyCommand(c *nodes.Cluster, listen string) ([]string, error) {
	var addrs []string
	for _, n := range c.Nodes {
		addrs = append(addrs, n.Addr)
	}
	return []string{c.Program, "proxy", "--addr", strings.Join(addrs, ","), "--listen", listen}, nil
}

// haproxyPage has the configuration of HAProxy, which listens on port 6380 for nodes on 6381 to 6383.
const haproxyPage = "docs/clients.md"

var haproxyBlock = regexp.MustCompile("(?s)```haproxy\n(.*?)```")

func haproxyCommand(c *nodes.Cluster, listen string) ([]string, error) {
	page, err := os.ReadFile(haproxyPage)
	if err != nil {
		return nil, err
	}
	block := haproxyBlock.FindSubmatch(page)
	if block == nil {
		return nil, fmt.Errorf("%s has no configuration for HAProxy", haproxyPage)
	}
	config := string(block[1])
	var pairs []string
	for i, addr := range []string{listen, c.Nodes[0].Addr, c.Nodes[1].Addr, c.Nodes[2].Addr} {
		example := fmt.Sprint("127.0.0.1:", 6380+i)
		if !strings.Contains(config, example) {
			return nil, fmt.Errorf("the configuration for HAProxy in %s lacks the address %s", haproxyPage, example)
		}
		pairs = append(pairs, example, addr)
	}
	config = strings.NewReplacer(pairs...).Replace(config)
	file := filepath.Join(c.Dir, "haproxy.cfg")
	return []string{"haproxy", "-db", "-f", file}, os.WriteFile(file, []byte(config), 0o600)
}

// againstHAProxy compares `limitd proxy` with the manual's HAProxy, in front of the same nodes.
func againstHAProxy(w workload) measurement {
	return func(ctx context.Context, e *env) (*result, error) {
		res := &result{name: w.String(), unit: "calls/s", ratio: true, bound: 0.9, other: "HAProxy"}
		if err := installed("haproxy", "apt-get install haproxy"); err != nil {
			return res.lacks(err)
		}
		return res, e.withClusters(ctx, []nodes.Config{w.config(e.cluster.Program)}, func(clusters []*nodes.Cluster) error {
			c := clusters[0]
			return withFront(ctx, c, "proxy", proxyCommand, func(ours *front) error {
				return withFront(ctx, c, "haproxy", haproxyCommand, func(theirs *front) error {
					rounds, err := e.alternate(ctx, e.toCluster(w, c, ours), e.toCluster(w, c, theirs))
					if err == nil {
						rounds.reportRates(res)
					}
					return err
				})
			})
		})
	}
}

const idleConnections = 1000

// proxyMemory starts a new proxy in each round.
func proxyMemory(ctx context.Context, e *env) (*result, error) {
	res := &result{name: fmt.Sprintf("the proxy with %d idle connections", idleConnections), unit: "MB", bound: 50, worst: true, digits: 1}
	for range e.rounds {
		if err := withFront(ctx, e.cluster, "proxy", proxyCommand, func(f *front) error { return f.idleMemory(ctx, res) }); err != nil {
			return nil, err
		}
	}
	return res, nil
}

// idleMemory adds the memory of the proxy to res, a second after each connection has made a call.
func (f *front) idleMemory(ctx context.Context, res *result) error {
	empty, err := memoryOf(f.proc, "VmRSS")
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
	resident, err := memoryOf(f.proc, "VmRSS")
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
