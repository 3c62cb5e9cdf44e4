package proxycmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"

	"github.com/redis/go-redis/v9"

	"limitd/internal/base/switches"
	"limitd/internal/cli/redisimport"
	"limitd/internal/proxy"
	"limitd/internal/proxy/mirror"
	"limitd/internal/proxy/mirror/board"
)

// mirroringProxy returns a proxy with the mirror in front of it.
func (f *proxyFlags) mirroringProxy(ctx context.Context) (*proxyParts, error) {
	source, err := parseMirrored(f.mirror, f.sourceFiles)
	switch {
	case err != nil:
		return nil, fmt.Errorf("--mirror: %w", err)
	case source.Addr() == f.listen:
		return nil, errors.New("--mirror is the proxy's own address: give that of Redis")
	case f.cluster:
		return nil, errors.New("--mirror does not work with --cluster")
	case f.extension:
		return nil, errors.New("--mirror does not work with --lambda-extension, because Lambda would freeze its queue: run the proxy as a service during the move")
	}
	cfg := f.cfg
	cfg.Watchful = true
	cfg.MaxClients += 2 * mirror.MaxLanes // for the lanes, and for sessions that are closing
	p, err := proxy.New(cfg)
	if err != nil {
		return nil, err
	}
	inner := p.Inner()
	var behind sync.WaitGroup
	behind.Go(func() { p.Serve(context.Background(), inner) })
	stop := func() {
		inner.Close()
		behind.Wait()
	}
	m, err := mirror.New(ctx, mirror.Config{
		Limitd: inner, RedisAddr: source.Addr(), DialRedis: source.Dial, CheckScheme: source.CheckScheme, Board: board.New(source.Connect()),
		Timeout: cfg.Timeout, MaxClients: f.cfg.MaxClients, MaxRequestBytes: cfg.MaxRequestBytes, MaxBuffers: cfg.MaxBuffers, Log: cfg.Log,
	})
	if errors.As(err, new(redis.Error)) {
		err = fmt.Errorf("%w (the proxy keeps its keys limitd:mirror:* there, with $%s and $%s)", err, redisimport.EnvUser, redisimport.EnvPassword)
	}
	if err != nil {
		stop()
		return nil, fmt.Errorf("--mirror %s: %w", source.Addr(), err)
	}
	serve := func(ctx context.Context, ln net.Listener) {
		m.Serve(ctx, ln)
		stop()
	}
	ready := func() bool { return m.Answering() == switches.Redis || p.Ready() }
	usual := proxy.Handler(proxy.NewRegistry(append(m.Metrics(), p.Metrics())...), ready)
	handle := func(w http.ResponseWriter, r *http.Request) {
		if err := m.RedisError(); err != nil && r.URL.Path == "/readyz" && m.Answering() == switches.Redis {
			http.Error(w, fmt.Sprintf("--mirror %s: %v", source.Addr(), err), http.StatusServiceUnavailable)
			return
		}
		usual.ServeHTTP(w, r)
	}
	return &proxyParts{serve, p.Reload, http.HandlerFunc(handle)}, nil
}
