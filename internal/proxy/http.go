package proxy

import (
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"limitd/internal/proxy/watch"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// stats count from the start of the proxy.
type stats struct {
	batches, resends, moves atomic.Uint64
	grouped                 atomic.Uint64 // batches that have shared a request
	timeouts                atomic.Uint64 // batches that a node has answered in the last attempts
	inDoubt, unsent         atomic.Uint64 // commands that the proxy itself has failed
	refused, gaveUp         atomic.Uint64 // clients
	relayed                 atomic.Int64  // sessions, now
}

// Ready reports whether a node that accepts connections knows a leader.
func (p *Proxy) Ready() bool {
	ready := slices.ContainsFunc(p.nodes.View().ForNewSessions().Led, func(n watch.Peer) bool { return !n.Refuses })
	if !ready {
		p.nodes.Hurry()
	}
	return ready
}

// NewRegistry returns a registry with the metrics of the process, and further ones.
func NewRegistry(more ...prometheus.Collector) *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	r.MustRegister(more...)
	return r
}

// Handler serves /healthz, /readyz and /metrics.
func Handler(registry *prometheus.Registry, ready func() bool) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if !ready() {
			http.Error(w, "no node that accepts connections knows a leader", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	})
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	return mux
}

// Metrics returns the metrics of this proxy.
func (p *Proxy) Metrics() prometheus.Collector {
	r := prometheus.NewRegistry()
	gauge := func(name, help string, value func() int) {
		opts := prometheus.GaugeOpts{Name: "limitd_proxy_" + name, Help: help}
		r.MustRegister(prometheus.NewGaugeFunc(opts, func() float64 { return float64(value()) }))
	}
	counter := func(name, help string, labels prometheus.Labels, value *atomic.Uint64) {
		opts := prometheus.CounterOpts{Name: "limitd_proxy_" + name, Help: help, ConstLabels: labels}
		r.MustRegister(prometheus.NewCounterFunc(opts, func() float64 { return float64(value.Load()) }))
	}
	gauge("clients", "Open client connections.", p.seats.taken)
	gauge("relayed_clients", "Connections that are only relayed, such as subscribers, and close when their node fails.", func() int { return int(p.stats.relayed.Load()) })
	gauge("buffer_bytes", "Memory that counts against --max-buffers.", func() int { return int(p.buffers.Used()) })
	gauge("nodes_up", "Nodes that answer the proxy's probes.", func() int { return p.nodes.View().NodesUp })
	gauge("can_resend", "1 if a node accepts connections, knows a leader and takes numbered batches. An expired certificate shows here.", func() int {
		if slices.ContainsFunc(p.nodes.View().Led, func(n watch.Peer) bool { return n.Status.Numbered && !n.Refuses }) {
			return 1
		}
		return 0
	})
	gauge("clusters", "Clusters whose nodes answer. The proxy serves one of them.", func() int { return p.nodes.View().Histories })
	pools := &p.nodes.Pools
	gauge("pool_connections", "Connections to nodes, apart from those of the probes.", func() int { return int(pools.Connections.Load()) })
	counter("pool_waits_total", "Requests that found no idle connection. Short waits are normal in a burst.", nil, &pools.Waits)
	waited := prometheus.CounterOpts{Name: "limitd_proxy_pool_wait_seconds_total", Help: "Time for which requests have waited for a connection."}
	r.MustRegister(prometheus.NewCounterFunc(waited, func() float64 { return time.Duration(pools.Waited.Load()).Seconds() }))
	counter("grouped_batches_total", "Batches that shared a request with those of other clients.", nil, &p.stats.grouped)
	counter("batches_total", "Batches that a node has answered.", nil, &p.stats.batches)
	counter("resends_total", "Batches that were sent again, after a copy may have taken effect.", nil, &p.stats.resends)
	counter("timeouts_total", "Batches that no leader decided in time, so that a node answered with an error or by on_error.", nil, &p.stats.timeouts)
	counter("moves_total", "Sessions that have moved to another node.", nil, &p.stats.moves)
	counter("refused_clients_total", "Connections that were refused at --max-clients.", nil, &p.stats.refused)
	counter("impatient_clients_total", "Clients that hung up while they waited for an answer. If they retry, a call can be charged twice.", nil, &p.stats.gaveUp)
	const failed = "Commands that the proxy has failed because no node answered before its timeout or the client's. The label is perhaps or no."
	counter("failed_commands_total", failed, prometheus.Labels{"charged": "perhaps"}, &p.stats.inDoubt)
	counter("failed_commands_total", failed, prometheus.Labels{"charged": "no"}, &p.stats.unsent)
	return r
}
