// Package ports is limitd proxy --cluster. It runs an ordinary proxy for each shard, on consecutive ports, and
// learns of new shards from their probes. It routes nothing: the client does, and the nodes redirect it.
package ports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"limitd/internal/base/shards"
	"limitd/internal/client"
	"limitd/internal/proxy"
	"limitd/internal/proxy/link"
)

// Ports serves cluster clients.
type Ports struct {
	cfg      proxy.Config // with the targets of --addr, which lead to any one shard
	host     string
	first    int
	registry *prometheus.Registry
	learnt   chan struct{}
	running  sync.WaitGroup

	mu     sync.Mutex
	newest shards.Map  // zero until there are two shards, because a map with one can be removed again
	seed   int         // the shard of --addr
	open   []*port     // by shard
	tried  int         // shards whose port it has opened, or tried to
	others map[int]int // the port of each shard whose own was taken
}

type port struct {
	*proxy.Proxy
	addr  string // of its shard; "" for --addr
	close func()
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
	return &Ports{cfg: cfg, host: host, first: first, others: map[int]int{}, registry: proxy.NewRegistry(), learnt: make(chan struct{}, 1)}, nil
}

// Serve is [proxy.Proxy.Serve] with the listener of shard 0.
func (ps *Ports) Serve(ctx context.Context, first net.Listener) {
	defer ps.running.Wait()
	logFailure := rate.Sometimes{Interval: 10 * time.Second}
	for ctx.Err() == nil {
		for shard, addr := range ps.addresses() {
			if err := ps.keepOpen(ctx, shard, addr, first); err != nil {
				logFailure.Do(func() { ps.cfg.Log.Error("cannot open a shard's port, so its keys fail", "shard", shard, "error", err) })
			}
			first = nil
			ps.mu.Lock()
			ps.tried = max(ps.tried, shard+1)
			ps.mu.Unlock()
		}
		select {
		case <-ctx.Done():
		case <-ps.learnt:
		case <-time.After(time.Second):
		}
	}
}

// addresses returns the port.addr that each shard should have.
func (ps *Ports) addresses() []string {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	all := make([]string, max(1, len(ps.newest.Shards)))
	for i, s := range ps.newest.Shards {
		if i != ps.seed {
			all[i] = s.Addr
		}
	}
	for len(ps.open) < len(all) {
		ps.open = append(ps.open, nil)
	}
	return all
}

// keepOpen starts a shard's proxy, unless it runs with that address. ln may be nil.
func (ps *Ports) keepOpen(ctx context.Context, shard int, addr string, ln net.Listener) error {
	if old := ps.ports()[shard]; old != nil {
		if old.addr == addr {
			return nil
		}
		old.close()
		ps.setPort(shard, nil)
	}
	cfg := ps.cfg
	cfg.Log = cfg.Log.With("shard", shard)
	cfg.Targets = func() ([]client.Target, error) { return ps.targets(addr) }
	cfg.Front = ps.front
	cfg.Admit = func(st link.Status) error { return ps.admit(shard, st) }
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
	ps.setPort(shard, &port{p, addr, func() {
		ln.Close()
		labelled.Unregister(metrics)
	}})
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

// targets returns a shard's addresses, with the TLS settings of --addr.
func (ps *Ports) targets(addr string) (all []client.Target, err error) {
	given, err := ps.cfg.Targets()
	if err != nil || addr == "" {
		return given, err
	}
	for host := range strings.SplitSeq(addr, ",") {
		all = append(all, client.Target{Host: host, TLS: given[0].TLS})
	}
	return all, nil
}

// admit learns a node's map, and returns an error if the node may not serve a shard's port.
func (ps *Ports) admit(shard int, st link.Status) error {
	if !st.Linked() {
		return errors.New("--cluster needs nodes of 0.7.0 or later")
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if s := st.Shards; s != nil && len(s.Shards) > 1 {
		if ps.newest.ID == "" {
			ps.newest.ID = s.ID
			ps.seed = s.Self
		}
		if s.ID == ps.newest.ID && s.Version > ps.newest.Version {
			ps.newest = s.Map
			select {
			case ps.learnt <- struct{}{}:
			default:
			}
		}
	}
	switch {
	case ps.newest.ID == "":
	case ps.tried < len(ps.newest.Shards) && ps.newest.Step != shards.Planned: // the node might name a port that is taken
		return errors.New("the proxy is opening the shards' ports")
	case st.Shards == nil: // it would serve every key, and so would an empty node that starts a cluster
		return errors.New("the node has no shard map; if that lasts, run limitd shard list")
	case ps.newest.Find(st.History.String()) != shard:
		return errors.New("the map names another cluster for this shard; if it has been restored or recovered, run limitd shard repair")
	}
	return nil
}

func (ps *Ports) setPort(shard int, p *port) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.open[shard] = p
}

// ports returns each shard's port, or nil where it could not be opened.
func (ps *Ports) ports() []*port {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return slices.Clone(ps.open)
}

// Reload makes the proxies read their certificates now.
func (ps *Ports) Reload() {
	for _, p := range ps.ports() {
		if p != nil {
			p.Reload()
		}
	}
}

// Handler serves the health checks and the metrics. One shard without a quorum must not make the application unready.
func (ps *Ports) Handler() http.Handler {
	return proxy.Handler(ps.registry, func() bool {
		return slices.ContainsFunc(ps.ports(), func(p *port) bool { return p != nil && p.Ready() })
	})
}
