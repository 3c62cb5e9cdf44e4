package server

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"time"

	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/base/osutil"
	"limitd/internal/config"
	"limitd/internal/service"
	"limitd/internal/webhook"
	"limitd/limiter"
	"limitd/resp"
)

// DevOptions configures a node for development and tests.
type DevOptions struct {
	RESPPort, HTTPPort, GRPCPort int // 0: any free one
	ManualClock                  bool
	Policies                     []byte // a document; may be empty
	Version                      string
	Log                          *slog.Logger
	Ready                        func(resp, http, grpc string) error // gets the addresses, once all answer
}

// RunDev runs the engine and all front ends on loopback, in memory, until ctx ends.
func RunDev(ctx context.Context, d DevOptions) error {
	cfg := config.Default()
	maxMemory, err := cfg.Limits.MaxMemory.Resolve()
	if err != nil {
		return err
	}
	var listeners []net.Listener
	for _, port := range []int{d.RESPPort, d.HTTPPort, d.GRPCPort} {
		addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		ln, err := net.Listen("tcp", addr)
		if err != nil {
			return fmt.Errorf("cannot listen on %s: %w; --port 0 picks free ports", addr, osutil.Cause(err))
		}
		defer ln.Close()
		listeners = append(listeners, ln)
	}
	addr := func(i int) string { return listeners[i].Addr().String() }

	node := &devNode{fsm: fsm.New(nil), manual: d.ManualClock, started: time.Now()}
	if d.ManualClock {
		node.started = node.started.Truncate(time.Second) // so that waits are round numbers
	}
	node.tick()
	s := newServer(d.Log)
	s.limiter = limiter.New(limitsConfig(devID, cfg.Limits, maxMemory, d.Log), node.fsm, node, node)
	defer s.limiter.Close()
	s.svc = s.newService(cfg, devAdmin{node, addr(0), d.Version})
	if len(d.Policies) > 0 {
		if _, err := s.svc.SetPolicies(auth.Anyone, d.Policies, service.AnyVersion, ""); err != nil {
			return fmt.Errorf("--policy: %w", err)
		}
	}
	s.hooks = webhook.New(s.limiter, node.Leading, d.Log)
	defer s.hooks.Close()
	rc := respConfig(cfg, maxMemory, d.Log)
	rc.Version = d.Version
	s.resp = resp.NewFrontEnd(rc, s.svc)
	defer s.resp.Close()
	o := Options{Config: cfg, Version: d.Version}
	s.accept(listeners[0], resp.Standalone)
	s.acceptHTTP(listeners[1], o, node, maxMemory)
	defer s.http.drain(0)
	s.acceptGRPC(listeners[2], o)
	defer s.grpc.Drain(0)
	if err := d.Ready(addr(0), addr(1), addr(2)); err != nil {
		return err
	}
	for ticks := time.Tick(time.Second); ; node.tick() {
		select {
		case <-ticks:
		case <-ctx.Done():
			return nil
		case err := <-s.failed:
			return err
		}
	}
}
