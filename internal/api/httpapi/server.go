// Package httpapi is the HTTP front end of a node. Like the RESP front end it only
// translates: users, permissions and decisions belong to the service.
package httpapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"limitd/internal/api/rateheader"
	"limitd/internal/api/upstash"
	"limitd/internal/auth"
	"limitd/internal/base/handshake"
	"limitd/internal/base/slots"
	"limitd/internal/service"
)

const (
	defaultMaxConns = 4096
	maxHeaderBytes  = 64 << 10        // proxies pass on their clients' cookies
	headerTimeout   = 5 * time.Second // also bounds the TLS handshake
	readTimeout     = 15 * time.Second
	writeTimeout    = 30 * time.Second  // a handler can extend it with http.ResponseController
	idleTimeout     = 150 * time.Second // longer than proxies keep idle connections, so they close first
)

// Config configures a server.
type Config struct {
	Service  *service.Service
	Ready    func() error // why the node cannot get a call admitted, or nil
	Leading  func() bool  // nil: responses have no Limitd-Leader
	Metrics  func(http.ResponseWriter, *http.Request, *auth.User)
	TLS      *tls.Config // nil: plaintext
	MaxConns int64       // 0: 4096
	Log      *slog.Logger

	Exposed        bool     // the listener is not on loopback, so all but health and metrics need a password
	AllowedHosts   []string // accepted as Host without a password, besides localhost and addresses
	TrustedProxies []netip.Prefix
	Dialects       rateheader.Dialects
	Upstash        *upstash.Handler // nil: off
}

// Server serves HTTP/1.1.
type Server struct {
	cfg   Config
	http  http.Server
	conns atomic.Int64

	waiters  slots.Pool
	wasReady atomic.Bool
	draining context.Context
	endWaits context.CancelFunc

	badRequestLog, badSetupLog, badRuleLog rate.Sometimes
}

// New returns a server that is not listening yet.
func New(cfg Config) *Server {
	cfg.MaxConns = cmp.Or(cfg.MaxConns, defaultMaxConns)
	s := &Server{cfg: cfg}
	s.badRequestLog.Interval, s.badSetupLog.Interval, s.badRuleLog.Interval = refusalLogInterval, refusalLogInterval, refusalLogInterval
	s.draining, s.endWaits = context.WithCancel(context.Background())
	s.http = http.Server{
		Handler:           s.withHeaders(s.withExtAuthz(s.withUpstash(s.routes()))),
		MaxHeaderBytes:    maxHeaderBytes,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		ConnState:         s.track,
		Protocols:         new(http.Protocols),
		ErrorLog:          log.New(errorLog{cfg.Log}, "", 0),
	}
	s.http.Protocols.SetHTTP1(true) // so the connection limit also bounds concurrent requests
	return s
}

// Serve accepts connections until the server is stopped, and then returns nil.
func (s *Server) Serve(ln net.Listener) error {
	if s.cfg.TLS != nil {
		ln = tls.NewListener(handshake.Listener{Listener: ln}, s.cfg.TLS)
	}
	if err := s.http.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Drain stops accepting, gives running requests up to d, and closes all connections.
func (s *Server) Drain(d time.Duration) {
	s.endWaits()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	if s.http.Shutdown(ctx) != nil {
		s.http.Close()
	}
}

// Connections returns the number of open connections.
func (s *Server) Connections() int { return int(s.conns.Load()) }

func (s *Server) track(c net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		if s.conns.Add(1) > s.cfg.MaxConns {
			s.cfg.Service.Metrics.Rejected.Add(1)
			s.cfg.Service.Refusals.Note("closed a connection above http.max_clients", c.RemoteAddr().String())
			c.Close()
		}
	case http.StateClosed, http.StateHijacked:
		s.conns.Add(-1)
	}
}

func (s *Server) withHeaders(next http.Handler) http.Handler {
	noStore, noSniff := []string{"no-store"}, []string{"nosniff"}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h["Cache-Control"], h["X-Content-Type-Options"] = noStore, noSniff
		// Idle connections must leave room for a health check, or the platform replaces the node.
		if s.conns.Load() > s.cfg.MaxConns-s.cfg.MaxConns/16 {
			h.Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// errorLog receives the messages of net/http.
type errorLog struct{ log *slog.Logger }

func (e errorLog) Write(p []byte) (int, error) {
	level, text := slog.LevelError, strings.TrimSpace(string(p))
	if strings.HasPrefix(text, "http: TLS handshake error") {
		level = slog.LevelDebug // any client can cause these
	}
	e.log.Log(context.Background(), level, "HTTP server error", "error", text)
	return len(p), nil
}
