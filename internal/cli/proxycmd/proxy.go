package proxycmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/net/netutil"

	"limitd/internal/base/logging"
	"limitd/internal/base/osutil"
	"limitd/internal/cli/cmdutil"
	"limitd/internal/cli/redisimport"
	"limitd/internal/client"
	"limitd/internal/config"
	"limitd/internal/proxy"
	"limitd/internal/proxy/lambda"
	"limitd/internal/proxy/ports"
)

type proxyFlags struct {
	remote
	version                string
	cfg                    proxy.Config
	listen, httpListen     string
	maxRequest, maxBuffers string
	logFormat              string
	insecure, extension    bool
	cluster                bool
	mirror                 string
	sourceFiles            redisimport.TLSFiles
}

// proxyParts is a proxy in any of its modes.
type proxyParts struct {
	serve   func(context.Context, net.Listener)
	reload  func()
	handler http.Handler
}

// NewProxy returns `limitd proxy`.
func NewProxy(version string) *cobra.Command {
	f := proxyFlags{version: version, cfg: proxy.DefaultConfig()}
	cmd := &cobra.Command{
		Use:   "proxy",
		Short: "Give a Redis client one address that survives the failure of a node",
		Long: `Run beside an application, and pass its Redis commands to the cluster. When a node fails, the
proxy sends the unanswered commands to another, and each takes effect once. The client sees only a pause.

Clients log in as they would at a node; the proxy has no password of its own. A name in --addr may
stand for several nodes, up to 64 addresses in all. See docs/clients.md.`,
		Example: `  limitd proxy --addr n1,n2,n3
  limitd proxy --addr limitd.internal --cacert ca.pem --listen unix:redis.sock`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.Addr, "addr", "", "`ADDRESSES` of all nodes: HOST[:PORT], redis:// or rediss://, separated by commas (default: $LIMITD_ADDR)")
	flags.StringVar(&f.listen, "listen", "127.0.0.1:6380", "`ADDRESS` for clients: HOST:PORT, or unix:PATH for a socket that every local user may use")
	flags.BoolVar(&f.insecure, "insecure", false, "allow --listen beyond loopback, although clients connect without TLS")
	flags.StringVar(&f.httpListen, "http-listen", "", "`ADDRESS` for /healthz, /readyz and /metrics")
	flags.DurationVar(&f.cfg.Timeout, "timeout", f.cfg.Timeout, "`DURATION` for which a command is resent, not counting its own wait: 500ms to 5m; keep it below the client's timeout")
	flags.IntVar(&f.cfg.MaxClients, "max-clients", f.cfg.MaxClients, "`NUMBER` of client connections; lowered to fit the limit on open files, of which each client may need two")
	flags.StringVar(&f.maxRequest, "max-request-bytes", "3MiB", "`SIZE` of one command")
	flags.StringVar(&f.maxBuffers, "max-buffers", "256MiB", "`SIZE` of the large commands and replies of all connections together")
	flags.StringVar(&f.logFormat, "log-format", "text", "`FORMAT` of the log: text or json")
	flags.BoolVar(&f.extension, "lambda-extension", false, "run as an extension of AWS Lambda, and stop with its environment")
	flags.BoolVar(&f.cluster, "cluster", false, "serve Redis Cluster clients, with a port for each shard from that of --listen upwards; --max-clients and --max-buffers apply to each")
	flags.BoolVar(&f.cfg.Sharded, "sharded", false, "like --cluster, after limitd shard enable: never serve a cluster without a shard map, and keep clients working while a shard is down; give several shards in --addr")
	flags.StringVar(&f.mirror, "mirror", "", "`URL` of a Redis that answers until limitd mirror switch, while limitd gets the same commands")
	sourceFlags(cmd, &f.sourceFiles)
	f.AddTLSFlags(cmd)
	return cmd
}

// check validates the flags, and completes f.cfg.
func (f *proxyFlags) check() error {
	var request, buffers config.Size
	switch {
	case f.Addr == "" && os.Getenv(client.EnvAddr) == "":
		return errors.New("--addr is required: give the client addresses of all nodes, or a name that resolves to them")
	case f.cfg.Timeout < 500*time.Millisecond || f.cfg.Timeout > 5*time.Minute:
		return fmt.Errorf("--timeout %v: expected 500ms to 5m", f.cfg.Timeout)
	case f.cfg.MaxClients < 1 || f.cfg.MaxClients > 100_000:
		return fmt.Errorf("--max-clients %d: expected 1 to 100000", f.cfg.MaxClients)
	case request.UnmarshalText([]byte(f.maxRequest)) != nil || request < 64<<10 || request > 1<<30:
		return fmt.Errorf("--max-request-bytes %.32q: expected 64KiB to 1GiB", f.maxRequest)
	case buffers.UnmarshalText([]byte(f.maxBuffers)) != nil || buffers < 4*request:
		return fmt.Errorf("--max-buffers %.32q: expected a size of at least 4 times --max-request-bytes", f.maxBuffers)
	case f.mirror == "" && f.sourceFiles != (redisimport.TLSFiles{}):
		return errors.New("--source-cacert, --source-cert and --source-key need --mirror")
	case f.mirror != "" && f.cfg.Sharded:
		return errors.New("--mirror does not work with --sharded")
	case f.logFormat != "text" && f.logFormat != "json":
		return fmt.Errorf("--log-format %.32q: expected text or json", f.logFormat)
	}
	f.cfg.MaxRequestBytes, f.cfg.MaxBuffers = int(request), int64(buffers)
	f.cfg.Targets = f.Targets
	f.cluster = f.cluster || f.cfg.Sharded
	targets, err := f.Targets()
	for _, target := range targets {
		if _, err := config.CheckAddress(target.Host); err != nil {
			return fmt.Errorf("--addr: %w", err)
		}
		if target.Host == f.listen {
			return fmt.Errorf("--addr %s is the proxy's own address: give it another with --listen", target.Host)
		}
	}
	return err
}

func (f *proxyFlags) assemble(cmd *cobra.Command) (*proxyParts, error) {
	if cmd.Flags().Changed("mirror") { // an empty variable must not let limitd answer
		return f.mirroringProxy(cmd.Context())
	}
	if f.cluster {
		ps, err := ports.New(f.cfg, f.listen)
		if err != nil {
			return nil, err
		}
		return &proxyParts{ps.Serve, ps.Reload, ps.Handler()}, nil
	}
	p, err := proxy.New(f.cfg)
	if err != nil {
		return nil, err
	}
	return &proxyParts{p.Serve, p.Reload, proxy.Handler(proxy.NewRegistry(p.Metrics()), p.Ready)}, nil
}

func (f *proxyFlags) run(cmd *cobra.Command) error {
	log := logging.New(cmd.ErrOrStderr(), f.logFormat, slog.LevelInfo)
	cmdutil.LogUnknownVariables(log, cmd.Flags(), cmdutil.ClientVariables)
	if err := f.check(); err != nil {
		return err
	}
	// On one thread, all sessions that are ready join one group, and no time goes into waking other threads.
	// A mirror and a proxy for many shards have more work than one thread can do.
	if os.Getenv("GOMAXPROCS") == "" && f.mirror == "" && !f.cluster {
		runtime.GOMAXPROCS(1)
		defer runtime.SetDefaultGOMAXPROCS()
	}
	f.cfg.Log = log
	f.cfg.MaxClients = fitDescriptors(f.cfg.MaxClients, log)
	p, err := f.assemble(cmd)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	hangUps := make(chan os.Signal, 1)
	signal.Notify(hangUps, syscall.SIGHUP)
	defer close(hangUps)
	defer signal.Stop(hangUps)
	go func() {
		for range hangUps {
			p.reload()
		}
	}()
	ln, err := f.listener()
	if err != nil {
		return fmt.Errorf("--listen %s: %w", f.listen, osutil.Cause(err))
	}
	defer ln.Close()
	if f.httpListen != "" {
		httpLn, err := net.Listen("tcp", f.httpListen)
		if err != nil {
			return fmt.Errorf("--http-listen %s: %w", f.httpListen, osutil.Cause(err))
		}
		server := &http.Server{Handler: p.handler, ReadTimeout: 10 * time.Second, WriteTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute}
		defer server.Close()
		go server.Serve(netutil.LimitListener(httpLn, maxProxyHTTP))
	}
	log.Info("proxying", "listen", f.listen, "max_clients", f.cfg.MaxClients, "threads", runtime.GOMAXPROCS(0), "version", f.version)
	if f.extension {
		err = serveAsExtension(ctx, p, ln)
	} else {
		p.serve(ctx, ln)
	}
	log.Info("stopped")
	return err
}

// serveAsExtension serves until ctx ends, or Lambda shuts the environment down.
func serveAsExtension(ctx context.Context, p *proxyParts, ln net.Listener) error {
	serving, stop := context.WithCancel(ctx)
	result := make(chan error, 1)
	go func() {
		result <- lambda.Run(ctx)
		stop()
	}()
	p.serve(serving, ln)
	if err := <-result; err != nil && ctx.Err() == nil {
		return fmt.Errorf("--lambda-extension: %w", err)
	}
	return nil
}

const (
	maxProxyHTTP = 32
	// ownDescriptors are for the probes, the warm connections, HTTP, name lookups and sessions that are moving.
	ownDescriptors = 160
)

// fitDescriptors lowers the bound on clients to what the limit on open files allows. Each client may need
// two, and one that has taken the last would keep the others from moving.
func fitDescriptors(maxClients int, log *slog.Logger) int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil || limit.Cur >= uint64(2*maxClients+ownDescriptors) {
		return maxClients
	}
	fits := max(1, (int(limit.Cur)-ownDescriptors)/2)
	log.Warn("the limit on open files allows fewer clients than --max-clients", "open_files", limit.Cur, "max_clients", fits)
	return fits
}
