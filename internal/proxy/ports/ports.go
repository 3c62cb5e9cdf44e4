// Package ports is limitd proxy --cluster and --sharded. It runs an ordinary proxy for each shard, on consecutive
// ports. It routes nothing: the client does, and the nodes redirect it.
//
// The addresses of --addr are seeds, which may belong to any shards. The first port probes them until it knows their
// shards. From then on, each port serves the cluster that the newest map names, whichever port has found that map.
package ports

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"limitd/internal/base/shards"
	"limitd/internal/proxy"
	"limitd/internal/proxy/link"
)

// Ports serves cluster clients.
type Ports struct {
	cfg      proxy.Config // with the seeds as its targets
	id       [link.ProcessBytes]byte
	traits   atomic.Uint32 // a link.Traits
	host     string
	first    int
	registry *prometheus.Registry
	learnt   chan struct{}
	running  sync.WaitGroup
	open     [shards.MaxShards]atomic.Pointer[port] // only Serve writes them

	mu     sync.Mutex
	dir    directory
	tried  int         // shards whose port it has opened, or tried to
	others map[int]int // the port of each shard whose own was taken
}

// New returns the ports from an address upwards.
func New(cfg proxy.Config, listen string) (*Ports, error) {
	host, digits, _ := net.SplitHostPort(listen)
	first, err := strconv.Atoi(digits)
	switch {
	case err != nil || host == "unix" || first < 1 || first > 65536-shards.MaxShards:
		return nil, fmt.Errorf("--cluster needs --listen HOST:PORT, with room for %d ports", shards.MaxShards)
	case host == "" || net.ParseIP(host).IsUnspecified():
		return nil, errors.New("--cluster tells its clients the host of --listen, so give the name or address that they use")
	}
	ps := &Ports{cfg: cfg, host: host, first: first, others: map[int]int{}, registry: proxy.NewRegistry(), learnt: make(chan struct{}, 1)}
	ps.dir = newDirectory(cfg.Sharded)
	rand.Read(ps.id[:])
	if cfg.Sharded {
		ps.traits.Store(uint32(link.Sharded))
	}
	return ps, nil
}

// Serve is [proxy.Proxy.Serve] with the listener of shard 0.
func (ps *Ports) Serve(ctx context.Context, first net.Listener) {
	defer ps.running.Wait()
	logFailure := rate.Sometimes{Interval: 10 * time.Second}
	for news := false; ctx.Err() == nil; {
		if err := ps.matchMap(ctx, first); err != nil {
			logFailure.Do(func() { ps.cfg.Log.Error("cannot open a shard's port, so its keys fail", "error", err) })
		}
		if news {
			for _, p := range ps.proxies() {
				p.Retarget()
			}
		}
		select {
		case <-ctx.Done():
		case <-ps.learnt:
			news = true
		case <-time.After(time.Second):
			news = false
		}
	}
}

// wake has Serve pass news on to all ports.
func (ps *Ports) wake() {
	select {
	case ps.learnt <- struct{}{}:
	default:
	}
}

// matchMap opens a port for each shard that has none, and closes that of a cancelled split.
func (ps *Ports) matchMap(ctx context.Context, first net.Listener) (failure error) {
	ps.mu.Lock()
	count := max(1, len(ps.dir.newest.Shards))
	ps.mu.Unlock()
	for shard := range ps.open {
		switch p := ps.open[shard].Load(); {
		case p == nil && shard < count:
			if err := ps.openPort(ctx, shard, first); err != nil {
				failure = fmt.Errorf("shard %d: %w", shard, err)
			}
		case p != nil && shard >= count:
			ps.open[shard].Swap(nil).close()
		}
		first = nil
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.tried = count
	return failure
}

// openPort starts a shard's proxy. ln may be nil.
func (ps *Ports) openPort(ctx context.Context, shard int, ln net.Listener) error {
	added := &port{ps: ps, shard: shard}
	cfg := ps.cfg
	cfg.Log = cfg.Log.With("shard", shard)
	cfg.Targets = added.targets
	cfg.Port = added
	p, err := proxy.New(cfg)
	if err == nil && ln == nil {
		ln, err = ps.listen(shard)
	}
	if err != nil {
		return err
	}
	labelled, metrics := prometheus.WrapRegistererWith(prometheus.Labels{"shard": strconv.Itoa(shard)}, ps.registry), p.Metrics()
	labelled.MustRegister(metrics)
	cfg.Log.Info("opened a shard's port", "listen", ln.Addr())
	ps.running.Go(func() { p.Serve(ctx, ln) })
	added.proxy = p
	added.close = func() {
		ln.Close()
		labelled.Unregister(metrics)
	}
	ps.open[shard].Store(added)
	return nil
}

func (ps *Ports) address(port int) string { return net.JoinHostPort(ps.host, strconv.Itoa(port)) }

// listen takes any free port if another program has the shard's. Clients would otherwise count in that program.
func (ps *Ports) listen(shard int) (net.Listener, error) {
	ps.mu.Lock()
	port := cmp.Or(ps.others[shard], ps.first+shard)
	ps.mu.Unlock()
	ln, err := net.Listen("tcp", ps.address(port))
	if err == nil {
		return ln, nil
	}
	ps.cfg.Log.Warn("a shard's port is not available; taking another", "shard", shard, "error", err)
	ln, err = net.Listen("tcp", ps.address(0))
	if err == nil {
		ps.mu.Lock()
		defer ps.mu.Unlock()
		ps.others[shard] = ln.Addr().(*net.TCPAddr).Port
	}
	return ln, err
}

// front tells the nodes where the proxy listens; see link/FORMAT.md.
func (ps *Ports) front() string {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	text := ps.address(ps.first)
	for shard, port := range ps.others {
		text += fmt.Sprintf(" %d=%d", shard, port)
	}
	return text
}

// proxies returns those of the open ports.
func (ps *Ports) proxies() (all []*proxy.Proxy) {
	for shard := range ps.open {
		if p := ps.open[shard].Load(); p != nil {
			all = append(all, p.proxy)
		}
	}
	return all
}

// Reload makes the proxies read their certificates now.
func (ps *Ports) Reload() {
	for _, p := range ps.proxies() {
		p.Reload()
	}
}

// Handler serves the health checks and the metrics. One shard without a quorum must not make the application unready.
func (ps *Ports) Handler() http.Handler {
	return proxy.Handler(ps.registry, func() bool {
		return slices.ContainsFunc(ps.proxies(), (*proxy.Proxy).Ready)
	})
}
