package proxycmd

import (
	"context"
	"errors"
	"fmt"
	"net"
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
	m, err := mirror.New(ctx, mirror.Config{
		Limitd: inner, RedisAddr: source.Addr(), DialRedis: source.Dial, Board: board.New(source.Connect()),
		Timeout: cfg.Timeout, MaxClients: f.cfg.MaxClients, MaxRequestBytes: cfg.MaxRequestBytes, MaxBuffers: cfg.MaxBuffers, Log: cfg.Log,
	})
	if errors.As(err, new(redis.Error)) {
		err = fmt.Errorf("%w (the proxy keeps its keys limitd:mirror:* there, with $%s and $%s)", err, redisimport.EnvUser, redisimport.EnvPassword)
	}
	if err != nil {
		return nil, fmt.Errorf("--mirror %s: %w", source.Addr(), err)
	}
	serve := func(ctx context.Context, ln net.Listener) {
		var behind sync.WaitGroup
		behind.Go(func() { p.Serve(context.Background(), inner) })
		m.Serve(ctx, ln)
		inner.Close()
		behind.Wait()
	}
	ready := func() bool { return m.Answering() == switches.Redis || p.Ready() }
	return &proxyParts{serve, p.Reload, proxy.Handler(proxy.NewRegistry(append(m.Metrics(), p.Metrics())...), ready)}, nil
}
