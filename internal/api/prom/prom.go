// Package prom exports a node's counters to Prometheus. It reads them at scrape time, so
// the path of a request neither imports nor calls the client library.
package prom

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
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

// scrape receives samples. Its methods take labels as name, value, name, value.
type scrape chan<- prometheus.Metric

func (s scrape) counter(name, help string, v uint64, labels ...string) {
	s <- prometheus.MustNewConstMetric(describe(name, help, labels), prometheus.CounterValue, float64(v))
}

// seconds is counter for a duration.
func (s scrape) seconds(name, help string, nanos int64, labels ...string) {
	s <- prometheus.MustNewConstMetric(describe(name, help, labels), prometheus.CounterValue, float64(nanos)/1e9)
}

func (s scrape) gauge(name, help string, v float64, labels ...string) {
	s <- prometheus.MustNewConstMetric(describe(name, help, labels), prometheus.GaugeValue, v)
}

func (s scrape) flag(name, help string, on bool) {
	v := 0.0
	if on {
		v = 1
	}
	s.gauge(name, help, v)
}

// histogram exports cumulative counts by powers of two of a microsecond, from 16 µs to 8.4 s.
func (s scrape) histogram(name, help string, upTo []uint64, seconds float64, labels ...string) {
	buckets := map[float64]uint64{}
	for i := 4; i <= 23; i++ {
		buckets[math.Ldexp(1, i)/1e6] = upTo[i]
	}
	s <- prometheus.MustNewConstHistogram(describe(name, help, labels), upTo[len(upTo)-1], seconds, buckets)
}

func describe(name, help string, pairs []string) *prometheus.Desc {
	labels := prometheus.Labels{}
	for p := range slices.Chunk(pairs, 2) {
		labels[p[0]] = strings.ToValidUTF8(p[1], "\uFFFD")
	}
	return prometheus.NewDesc("limitd_"+name, help, nil, labels)
}
