package integration

import (
	"context"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"limitd/client"
	"limitd/internal/testutil/testnode"
	"limitd/resp"
)

// The manual quotes this example. It is not in package client, because its imports would add
// Prometheus to every user's module.
func ExampleClient_Stats() {
	addrs, stop := startNode()
	defer stop()
	limits, _ := client.New(client.Options{Addrs: addrs, Timeout: time.Minute})
	defer limits.Close()
	for range 3 {
		limits.Take(context.Background(), client.Request{Key: "counted", Limit: "2/1h"})
	}

	for result, count := range map[string]func() int64{
		"allowed":  func() int64 { return limits.Stats().Allowed },
		"denied":   func() int64 { return limits.Stats().Denied },
		"fallback": func() int64 { return limits.Stats().Fallbacks },
		"error":    func() int64 { return limits.Stats().Errors },
	} {
		o := prometheus.CounterOpts{Name: "limitd_sdk_calls_total", ConstLabels: prometheus.Labels{"result": result}}
		promauto.NewCounterFunc(o, func() float64 { return float64(count()) })
	}
	o := prometheus.CounterOpts{Name: "limitd_sdk_lost_commits_total"}
	promauto.NewCounterFunc(o, func() float64 { return float64(limits.Stats().LostCommits) })

	w := httptest.NewRecorder()
	promhttp.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	for line := range strings.Lines(w.Body.String()) {
		if strings.HasPrefix(line, "limitd_sdk") {
			fmt.Print(line)
		}
	}
	// Output:
	// limitd_sdk_calls_total{result="allowed"} 2
	// limitd_sdk_calls_total{result="denied"} 1
	// limitd_sdk_calls_total{result="error"} 0
	// limitd_sdk_calls_total{result="fallback"} 0
	// limitd_sdk_lost_commits_total 0
}

type untilExit struct{ testing.TB }

func (untilExit) Cleanup(func()) {}

func startNode() (addrs []string, stop func()) {
	ln := must(net.Listen("tcp", "127.0.0.1:0"))
	server := resp.NewServer(resp.Config{}, testnode.New(untilExit{}, nil).Leader, readyNode{})
	go server.Serve(ln)
	return []string{ln.Addr().String()}, func() { server.Close() }
}
