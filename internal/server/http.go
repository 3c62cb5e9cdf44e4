package server

import (
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"limitd/fsm"
	"limitd/internal/api/httpapi"
	"limitd/internal/api/prom"
	"limitd/internal/api/upstash"
	"limitd/internal/base/osutil"
	"limitd/internal/base/socket"
	"limitd/internal/service/admin"
	"limitd/limiter"
)

// ErrHTTPListen means that the node's HTTP address is not available.
var ErrHTTPListen = errors.New("cannot listen for HTTP")

// httpFront is the HTTP listener and the state of its readiness check.
type httpFront struct {
	api      *httpapi.Server // nil: off
	stopping atomic.Bool
	probe    singleflight.Group
}

// serveHTTP starts the listener, if the node has one. It runs before the state is loaded,
// so that a liveness probe does not kill a node that starts slowly.
func (s *server) serveHTTP(o Options, maxMemory int64) error {
	if o.Node.HTTP == "" {
		return nil
	}
	ln, err := net.Listen("tcp", o.Node.HTTP)
	if err != nil {
		return fmt.Errorf("%w on %s: %w", ErrHTTPListen, o.Node.HTTP, osutil.Cause(err))
	}
	s.acceptHTTP(ln, o, s.node, maxMemory)
	return nil
}

// replica is what the HTTP front end shows of a cluster's node, or of the node of `limitd dev`.
type replica interface {
	FSM() *fsm.FSM
	Leading() bool
	LogWriteTimes() ([]uint64, time.Duration)
}

func (s *server) acceptHTTP(ln net.Listener, o Options, node replica, maxMemory int64) {
	metrics := prom.Handler(prom.Node{
		Service:   s.svc,
		Version:   o.Version,
		MaxMemory: maxMemory,
		Ready:     s.ready,
		TableUsed: func() int64 { return node.FSM().Table().Used() },
		LogWrites: node.LogWriteTimes,
		Webhooks:  s.hooks.Stats,
		Connections: func() map[string]int {
			return map[string]int{"resp": s.resp.Connections(), "http": s.http.api.Connections()}
		},
		Certificates: func() map[string]time.Time {
			return map[string]time.Time{"client": s.tls.NotAfter(), "peer": s.svc.Status().PeerCertExpiry}
		},
	})
	cfg, exposed := o.Config.HTTP, !ln.Addr().(*net.TCPAddr).IP.IsLoopback()
	proxies, _ := cfg.Proxies() // validated with the configuration
	s.http.api = httpapi.New(httpapi.Config{
		Service: s.svc, Ready: s.ready, Metrics: metrics, TLS: s.tls.Config("http/1.1"), Log: s.log, MaxConns: int64(s.caps.http),
		Exposed: exposed, AllowedHosts: cfg.AllowedHosts, TrustedProxies: proxies, Dialects: cfg.Dialects(),
		Upstash: &upstash.Handler{RESP: s.resp, MaxBody: int64(cfg.MaxUpstashBody)}, Leading: node.Leading,
	})
	if exposed && s.svc.Users.Open() {
		s.log.Warn("serving only health checks and metrics over HTTP: the API and the console need a password or a loopback address", "address", o.Node.HTTP)
	}
	go func() {
		if err := s.http.api.Serve(socket.Listener{Listener: ln}); err != nil {
			s.failed <- fmt.Errorf("accept HTTP clients on %s: %w", ln.Addr(), err)
		}
	}()
	s.log.Info("listening for HTTP", "address", ln.Addr().String())
}

func (h *httpFront) drain(d time.Duration) {
	if h.api != nil {
		h.api.Drain(d)
	}
}

// ready returns why this node cannot get a call admitted, or nil.
func (s *server) ready() error {
	if s.http.stopping.Load() {
		return errors.New("stopping")
	}
	if err := s.svc.Status().NotReady(); err != nil {
		return err
	}
	// A follower that hears the leader may still be unable to reach it, so send a read along
	// the path of an admission. Concurrent checks share one, because they need no password.
	_, err, _ := s.http.probe.Do("", func() (any, error) {
		chunk := limiter.Chunk{Calls: []limiter.Call{{Op: limiter.Exists, Key: []byte(admin.ProbeKey)}}}
		s.limiter.Do(&chunk)
		if status := chunk.Calls[0].Status; status != limiter.OK {
			return nil, fmt.Errorf("the leader did not answer: %w", status)
		}
		return nil, nil
	})
	return err
}
