package local

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"

	"limitd/internal/base/logging"
	"limitd/internal/base/osutil"
	"limitd/internal/client"
	"limitd/internal/proxy"
	"limitd/internal/proxy/ports"
)

// voters returns the client addresses of a shard's voters, as a list.
func (l *local) voters(shard int) string {
	var all []string
	for _, c := range l.children[shard*l.Nodes:][:l.Nodes] {
		all = append(all, c.node.RESP)
	}
	return strings.Join(all, ",")
}

// listenForProxy takes the port below the first node's. Only shards cannot do without it.
func (l *local) listenForProxy() (err error) {
	if !l.Proxy && l.Shards == 0 {
		return nil
	}
	addr := loopback(l.Port - 1)
	l.proxy, err = net.Listen("tcp", addr)
	if err != nil && l.Shards > 0 {
		return fmt.Errorf("the proxy cannot listen on %s: %w; choose other ports with --port", addr, osutil.Cause(err))
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "Running without the proxy, which cannot listen on %s: %v. Give limitd's commands --addr %s\n",
			addr, osutil.Cause(err), loopback(l.Port))
	}
	return nil
}

// startProxy runs the proxy in this process until ctx ends.
func (l *local) startProxy(ctx context.Context) error {
	if l.proxy == nil {
		return nil
	}
	log, err := os.OpenFile(filepath.Join(l.dir, "proxy.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	cfg := proxy.DefaultConfig()
	cfg.Log = logging.New(log, "text", slog.LevelInfo)
	cfg.Targets = client.Client{Addr: l.voters(0)}.Targets
	var p interface {
		Serve(context.Context, net.Listener)
	}
	if l.Shards > 0 {
		cfg.Sharded = true
		p, err = ports.New(cfg, l.proxy.Addr().String())
	} else {
		p, err = proxy.New(cfg)
	}
	if err == nil {
		go func() {
			defer log.Close()
			p.Serve(ctx, l.proxy)
		}()
	}
	return err
}
