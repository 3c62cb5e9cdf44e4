package server

import (
	"fmt"
	"net"

	"limitd/internal/api/envoy"
	"limitd/internal/base/osutil"
	"limitd/internal/base/socket"
)

// serveGRPC starts Envoy's rate limit service, if the node has an address for it.
func (s *server) serveGRPC(o Options) error {
	if o.Node.GRPC == "" {
		return nil
	}
	ln, err := net.Listen("tcp", o.Node.GRPC)
	if err != nil {
		return fmt.Errorf("cannot listen for gRPC on %s: %w", o.Node.GRPC, osutil.Cause(err))
	}
	s.acceptGRPC(ln, o)
	return nil
}

func (s *server) acceptGRPC(ln net.Listener, o Options) {
	s.grpc = envoy.New(envoy.Config{Service: s.svc, Ready: s.ready, TLS: s.tls.Config("h2"), Dialects: o.Config.HTTP.Dialects(), Log: s.log, MaxConns: s.caps.grpc})
	go func() {
		if err := s.grpc.Serve(socket.Listener{Listener: ln}); err != nil {
			s.failed <- fmt.Errorf("accept gRPC clients on %s: %w", ln.Addr(), err)
		}
	}()
	s.log.Info("listening for gRPC", "address", ln.Addr().String())
}
