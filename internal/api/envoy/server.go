// Package envoy is the gRPC front end of a node: Envoy's rate limit service v3, with health
// checks and reflection.
//
// Envoy calls twice for a hold: to reserve it, and to settle it when the response is done. The
// package names each hold at random, so that a caller can neither forge nor share one (hold.go).
// Envoy never repeats its second call, so the node repeats a settlement until the cluster has
// decided it (settle.go).
package envoy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"golang.org/x/net/netutil"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/reflection"

	"limitd/internal/api/rateheader"
	"limitd/internal/auth"
	"limitd/internal/base/handshake"
	"limitd/internal/service"
	"limitd/internal/service/metrics"
)

// DefaultMaxConns is the default of [Config].MaxConns.
const DefaultMaxConns = 4096

const (
	maxStreams       = 1024 // of a connection
	maxMessageBytes  = 256 << 10
	maxHeaderBytes   = 16 << 10
	handshakeTimeout = 5 * time.Second
	idleTimeout      = 5 * time.Minute

	// A call holds its goroutine until its round commits. Reusing them saves growing a stack
	// for each call; further calls still get their own.
	workers = 512
	// Fixed windows turn off the pings with which gRPC estimates the bandwidth.
	connWindow = 1 << 20
)

// Config configures a server.
type Config struct {
	Service  *service.Service
	Ready    func() error // why the node cannot get a call admitted, or nil
	TLS      *tls.Config  // nil: plaintext
	Dialects rateheader.Dialects
	Log      *slog.Logger // may be nil
	MaxConns int          // further connections wait to be accepted
}

// Server serves gRPC.
type Server struct {
	cfg    Config
	grpc   *grpc.Server
	stats  *metrics.Command
	logged map[string]*rate.Sometimes // by error code

	retrySlots chan struct{} // one for each settlement that waits for the cluster
	retrying   sync.WaitGroup
	stopped    context.Context
	stop       context.CancelFunc
}

// New returns a server that is not listening yet.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, stats: cfg.Service.Metrics.Command("grpc.ratelimit"), logged: logLimits(), retrySlots: make(chan struct{}, maxRetrying)}
	s.stopped, s.stop = context.WithCancel(context.Background())
	options := []grpc.ServerOption{
		grpc.MaxConcurrentStreams(maxStreams), grpc.MaxRecvMsgSize(maxMessageBytes), grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.ConnectionTimeout(handshakeTimeout), grpc.NumStreamWorkers(workers), grpc.StaticConnWindowSize(connWindow),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: idleTimeout, Time: time.Minute}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second / 2, PermitWithoutStream: true}),
		grpc.StreamInterceptor(s.guardStream), grpc.ForceServerCodecV2(anyBytes{encoding.GetCodecV2("proto")}),
	}
	if cfg.TLS != nil {
		options = append(options, grpc.Creds(credentials.NewTLS(cfg.TLS)))
	}
	s.grpc = grpc.NewServer(options...)
	rls.RegisterRateLimitServiceServer(s.grpc, s)
	grpc_health_v1.RegisterHealthServer(s.grpc, health{ready: cfg.Ready, wasReady: func() bool { return cfg.Service.Status().WasReady }})
	reflection.Register(s.grpc)
	return s
}

// Serve accepts connections until the server is stopped, and then returns nil.
func (s *Server) Serve(ln net.Listener) error {
	if s.cfg.TLS != nil {
		ln = handshake.Listener{Listener: ln}
	}
	if err := s.grpc.Serve(netutil.LimitListener(ln, cmp.Or(s.cfg.MaxConns, DefaultMaxConns))); !errors.Is(err, grpc.ErrServerStopped) {
		return err
	}
	return nil
}

// Drain stops accepting and gives running calls and settlements up to d. A nil server is already stopped.
func (s *Server) Drain(d time.Duration) {
	if s == nil {
		return
	}
	defer s.stop()
	done := make(chan struct{})
	go func() {
		s.grpc.GracefulStop()
		s.retrying.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(d):
		go s.grpc.Stop() // it waits for handshakes
	}
}

// authenticate reads Basic or Bearer credentials from the call's metadata.
func (s *Server) authenticate(ctx context.Context) (*auth.User, error) {
	users := s.cfg.Service.Users
	u, tried := users.AuthenticateHeader(strings.Join(metadata.ValueFromIncomingContext(ctx, "authorization"), ","))
	if u != nil {
		return u, nil
	}
	if p, ok := peer.FromContext(ctx); ok && tried {
		from, _ := netip.ParseAddrPort(p.Addr.String())
		users.Failures.Wait(from.Addr().Unmap())
	}
	return nil, auth.ErrNoAuth
}

// guardStream requires a login for reflection.
func (s *Server) guardStream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	if info.FullMethod != grpc_health_v1.Health_Watch_FullMethodName {
		if _, err := s.authenticate(stream.Context()); err != nil {
			return s.statusOf(err)
		}
	}
	return next(srv, stream)
}
