// Package proxy is limitd proxy. It runs beside an application and gives its Redis client one address,
// behind which the failure of a node is only a pause.
//
// Each client connection is a session, with its own batch slot. A session sends the whole commands that it
// has read as one numbered batch, together with its login and its state, and passes the replies on. It
// borrows a connection only for that time. If the node fails, the session sends the same batch to another.
// The leader's record of the slot makes the batch take effect once; see limiter/internal/slot.
//
// These files find the nodes:
//
//	pace.go       decides when to probe, dial and resolve
//	addresses.go  resolves the names
//	explore.go    dials each address to learn where it leads
//	nodes.go      keeps each node's status and pools
//	probe.go      asks a node for its status
//	history.go    chooses the cluster to serve, if several answer
//	port.go       follows the shard map instead, if there is one
//	view.go       publishes which nodes are up and which one leads
//	freeze.go     notices that the process has not been running
//	upstream.go   one connection to a node
//
// These serve the clients:
//
//	seats.go      the open sessions and their slots
//	input.go      reads a client's commands
//	session.go    answers a client, and keeps its state
//	deliver.go    sends a batch until it is answered or the timeout is over
//	standin.go    asks another shard while this one has no leader
//	failure.go    answers with errors if no node does
//	scripts.go    keeps the scripts that clients load in an outage
//	group.go      sends batches on shared connections
//	private.go    sends those that wait or are large
//	relay.go      connections that cannot move, such as a subscriber's
//
// Only failure.go and scripts.go interpret commands or replies. Package link has the protocol with the nodes.
//
// # Terms
//
//   - A node is up while it answers the proxy's probes.
//   - Each node has two pools. The shared one lends a connection for one round trip, and the private one
//     for as long as a session needs it.
//   - To give a node up is to close its borrowed connections, so that their batches go elsewhere.
//   - A history is a cluster's ID and generation. The proxy serves one.
//   - A batch is in doubt once a copy of it may have taken effect. Only an answer ends the doubt.
//   - An outage is a time in which no node that is up knows a leader. If a batch times out in it,
//     and none was decided meanwhile, the outage counts from shortly after that batch began.
//   - A freeze is a time in which the process does not run, as between two invocations on AWS Lambda.
//     It does not count towards an outage, a batch's timeout or a move to another history.
package proxy

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"limitd/internal/base/buffers"
	"limitd/internal/base/socket"
	"limitd/internal/client"
)

// Config configures a proxy.
type Config struct {
	// Targets returns the nodes' addresses. It is called again from time to time, to reload certificates.
	Targets func() ([]client.Target, error)
	// Lookup resolves a host name; nil: the system's resolver.
	Lookup func(ctx context.Context, host string) ([]string, error)

	Timeout         time.Duration // for the answer of a batch, not counting a command's own wait
	MaxClients      int
	MaxShared       int   // connections in the shared pool of one node
	MaxRequestBytes int   // of one command
	MaxBuffers      int64 // bytes of large commands, large replies and unread replies of all sessions
	Log             *slog.Logger

	// Watchful makes even an idle proxy probe ten times a second. The mirror's switch travels in the probes.
	Watchful bool

	// Port is set by package ports, and otherwise nil.
	Port Port
	// Sharded is --sharded, and needs Port. The proxy then serves no cluster without a map, lets other shards
	// stand in, and reports an outage with BUSY.
	Sharded bool

	silence time.Duration // tests lengthen it, so that a busy machine gives no node up
	quiet   time.Duration // tests lengthen quietSweeps, so that only calls cause sweeps
}

// DefaultConfig returns the values to start from. The bounds on sizes are a node's.
func DefaultConfig() Config {
	return Config{Timeout: 2500 * time.Millisecond, MaxClients: 4096, MaxShared: 256, MaxRequestBytes: 3 << 20, MaxBuffers: 256 << 20, Log: slog.Default()}
}

// Proxy serves Redis clients.
type Proxy struct {
	cfg     Config
	nodes   *nodes
	seats   seats
	buffers buffers.Budget
	stats   stats
	scripts keptScripts

	decided  atomic.Uint64 // batches that a leader has decided, or may have
	stopping atomic.Bool
	running  sync.WaitGroup // sessions

	// Events that may be frequent are logged only now and then.
	logFailure, logRefusal rate.Sometimes
}

// New returns a proxy, or the error of cfg.Targets.
func New(cfg Config) (*Proxy, error) {
	targets, err := cfg.Targets()
	if err != nil {
		return nil, err
	}
	p := &Proxy{cfg: cfg}
	p.cfg.silence = cmp.Or(cfg.silence, defaultSilence)
	p.cfg.quiet = cmp.Or(cfg.quiet, quietSweeps)
	p.nodes = newNodes(&p.cfg, targets, &p.seats)
	p.buffers.Max = cfg.MaxBuffers
	p.logFailure.Interval = 10 * time.Second
	p.logRefusal.Interval = 10 * time.Second
	return p, nil
}

// Serve accepts clients until ctx ends. It then answers the commands that it has read, for at most the
// timeout, and closes all connections and the listener.
func (p *Proxy) Serve(ctx context.Context, ln net.Listener) {
	watching, stopWatching := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() { p.nodes.run(watching) })
	defer watcher.Wait()
	defer stopWatching()
	defer context.AfterFunc(ctx, func() { ln.Close() })()

	for {
		conn, err := ln.Accept()
		if errors.Is(err, net.ErrClosed) {
			break
		}
		if err != nil { // such as too many open files
			p.logRefusal.Do(func() { p.cfg.Log.Error("cannot accept a client", "error", err) })
			time.Sleep(50 * time.Millisecond)
			continue
		}
		p.admit(socket.Wrap(conn))
	}

	p.stopping.Store(true)
	p.seats.each(func(s *session) { s.conn.SetReadDeadline(time.Now()) })
	late := time.AfterFunc(p.cfg.Timeout, func() {
		stopWatching()
		p.seats.each(func(s *session) { s.conn.Close() })
	})
	defer late.Stop()
	p.running.Wait()
}

// Reload makes the proxy read its certificates now. Open connections stay.
func (p *Proxy) Reload() { signal(p.nodes.reloadNow) }

// admit starts the session of a new client, or refuses it.
func (p *Proxy) admit(conn net.Conn) {
	s := newSession(p, conn)
	if !p.seats.take(s, p.cfg.MaxClients) {
		p.stats.refused.Add(1)
		p.logRefusal.Do(func() { p.cfg.Log.Warn("refused a client", "max_clients", p.cfg.MaxClients) })
		conn.Write([]byte("-ERR max number of clients reached (limitd proxy --max-clients)\r\n")) // a new socket does not block
		conn.Close()
		return
	}
	p.running.Go(func() {
		s.serve()
		p.seats.leave(s)
	})
}
