package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"text/template"
	"time"

	"limitd/bench/load"
	"limitd/proc"
)

//go:embed envoy.yaml
var envoyYAML string

var envoyTemplate = template.Must(template.New("envoy.yaml").Funcs(template.FuncMap{"address": socketAddress}).Parse(envoyYAML))

func socketAddress(addr string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	return fmt.Sprintf("{ socket_address: { address: %s, port_value: %s } }", host, port), err
}

// rateLimiter is a rate limit service that Envoy can ask.
type rateLimiter struct {
	addrs   []string // of its gRPC listeners
	procs   []*proc.Process
	charged func(context.Context) (int64, error) // the sum of its stored counters
}

// gateway is an Envoy in front of an application that answers every request with 200.
// Its exported fields are the data of envoy.yaml.
type gateway struct {
	Addr, App string
	Limiters  []string // none: Envoy has no rate limit filter
	Holds     bool

	limiter *rateLimiter // may be nil
	envoy   *proc.Process
	app     http.Server
	served  atomic.Int64
}

// startGateway starts the application, and Envoy as the user nobody. limiter may be nil.
func startGateway(ctx context.Context, dir string, limiter *rateLimiter, holds bool) (*gateway, error) {
	if err := onlyLoopback(); err != nil {
		return nil, err
	}
	program, err := exec.LookPath("envoy")
	if err != nil {
		return nil, err
	}
	addrs, err := proc.FreeAddrs(2)
	if err != nil {
		return nil, err
	}
	g := &gateway{Addr: addrs[0], App: addrs[1], Holds: holds, limiter: limiter}
	if limiter != nil {
		g.Limiters = limiter.addrs
	}
	var config strings.Builder
	if err := envoyTemplate.Execute(&config, g); err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", g.App)
	if err != nil {
		return nil, err
	}
	g.app.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) { g.served.Add(1) })
	go g.app.Serve(listener)

	g.envoy, err = proc.Start("envoy", filepath.Join(dir, "envoy-"+g.Addr+".log"), nil, "setpriv",
		"--reuid=65534", "--regid=65534", "--clear-groups", "--no-new-privs", "--reset-env",
		program, "--disable-hot-restart", "--concurrency", "1", "--log-level", "warn", "--config-yaml", config.String())
	if err != nil {
		return nil, errors.Join(err, g.app.Close())
	}
	err = proc.Await(ctx, "Envoy does not forward requests", readyPatience, func(ctx context.Context) error {
		return healthy(ctx, "http://"+g.Addr) // without a key, so that it is not checked
	}, g.envoy)
	if err != nil {
		return nil, errors.Join(err, g.stop())
	}
	g.served.Store(0)
	return g, nil
}

func (g *gateway) stop() error { return errors.Join(g.envoy.Stop(), g.app.Close()) }

func keyedRequest(b []byte, rnd *rand.Rand) []byte {
	b = append(b, "GET / HTTP/1.1\r\nHost: app\r\nX-Key: "...)
	b = append(b, keyName(rnd.IntN(workloadKeys))...)
	return append(b, "\r\n\r\n"...)
}

// traffic is the result of one load on a gateway.
type traffic struct {
	*load.Result
	envoyCPU, limiterCPU float64 // µs per request
}

// drive sends the requests of 50 callers, with the times and the rate of p. All must be admitted and counted.
func (g *gateway) drive(ctx context.Context, p load.Plan) (traffic, error) {
	p.Addrs = []string{g.Addr}
	p.Conns = 50
	p.HTTP = true
	p.Next = keyedRequest
	var servers []*proc.Process
	if g.limiter != nil {
		servers = g.limiter.procs
	}
	var t traffic
	var limiterCPU time.Duration
	before := g.served.Load()
	envoyCPU, err := cpuOf([]*proc.Process{g.envoy}, func() (err error) {
		limiterCPU, err = cpuOf(servers, func() (err error) {
			t.Result, err = drive(ctx, p, true)
			return err
		})
		return err
	})
	if err != nil {
		return t, err
	}
	requests := float64(g.served.Load() - before)
	t.envoyCPU = micro(envoyCPU) / requests
	t.limiterCPU = micro(limiterCPU) / requests
	return t, g.awaitCharges(ctx)
}

// chargePatience is how long the last settlements may take. It is far below a hold's ttl, so
// that no hold is charged because it has expired.
const chargePatience = 30 * time.Second

// awaitCharges waits until the limiter has charged one unit for each request that the application
// has served. Envoy also forwards a request that matches no limit.
func (g *gateway) awaitCharges(ctx context.Context) error {
	if g.limiter == nil {
		return nil
	}
	return proc.Await(ctx, "the requests were not counted", chargePatience, func(context.Context) error {
		charged, err := g.limiter.charged(ctx) // the last try may finish, so that its error has the counts
		if err != nil {
			return err
		}
		if served := g.served.Load(); charged != served {
			return fmt.Errorf("%d were served and %d charged", served, charged)
		}
		return nil
	})
}
