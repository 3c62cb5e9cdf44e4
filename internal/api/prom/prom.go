// Package prom exports a node's counters to Prometheus. It reads them at scrape time, so
// the path of a request neither imports nor calls the client library.
package prom

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/internal/webhook"
)

const maxScrapes = 8 // at once; more get 503

// Node is where the metrics come from.
type Node struct {
	Service      *service.Service
	Version      string
	MaxMemory    int64
	Ready        func() error
	TableUsed    func() int64                              // the bytes that count towards MaxMemory
	Connections  func() map[string]int                     // by protocol
	Certificates func() map[string]time.Time               // expiry, by use
	LogWrites    func() (upTo []uint64, sum time.Duration) // upTo[i] writes took at most 2^i µs
	Webhooks     func() (all []webhook.Stats, digest uint64)
}

// Handler serves the metrics of the node, the Go runtime and the process. It leaves out the
// policies that the user may not use, and their budgets.
func Handler(n Node) func(http.ResponseWriter, *http.Request, *auth.User) {
	process := prometheus.NewRegistry()
	process.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	var scrapes atomic.Int32
	return func(w http.ResponseWriter, r *http.Request, u *auth.User) {
		running := scrapes.Add(1)
		defer scrapes.Add(-1)
		if running > maxScrapes {
			http.Error(w, fmt.Sprintf("Limit of concurrent requests reached (%d), try again later.", maxScrapes), http.StatusServiceUnavailable)
			return
		}
		busiest, err := keysAskedFor(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		node := prometheus.NewRegistry()
		node.MustRegister(collector{n, u, busiest})
		promhttp.HandlerFor(prometheus.Gatherers{node, process}, promhttp.HandlerOpts{}).ServeHTTP(w, r)
	}
}

type collector struct {
	Node
	user    *auth.User
	busiest int // keys to export
}

// Describe sends nothing, because some metrics exist only at times.
func (collector) Describe(chan<- *prometheus.Desc) {}

func (c collector) Collect(ch chan<- prometheus.Metric) {
	c.requests(ch)
	c.limiter(ch)
	c.keysAndScripts(ch)
	c.policies(ch)
	c.node(ch)
	c.cluster(ch)
	c.webhooks(ch)
}
