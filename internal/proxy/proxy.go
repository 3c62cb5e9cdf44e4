// Package proxy is limitd proxy. It runs beside an application and gives its Redis client one address,
// behind which the failure of a node is only a pause.
//
// Each client connection is a session, with its own batch slot. A session sends the whole commands that it
// has read as one numbered batch, together with its login and its state, and passes the replies on. It
// borrows a connection only for that time. If the node fails, the session sends the same batch to another.
// The leader's record of the slot makes the batch take effect once; see limiter/internal/slot.
//
// Package watch says which nodes are up, and defines their states, outages, freezes and histories. Package
// link has the protocol with the nodes, and package timers all durations. Only abandon.go, failure.go, scripts.go
// and session.worthRepeating interpret commands or replies.
//
// # The states of a batch
//
// Each batch begins in Waiting. Its patience is the timeout less timers.LastAttempts, or ends earlier when the
// cluster is Down.
//
//	State    The session                                     It changes to
//	Waiting  waits until a node knows a leader (awaitLeader) Sending then, or Last when its patience is over
//	Sending  sends a copy, to the leader if it can (attempt) Answered, Waiting after an error, or Failed if isFinal
//	Last     asks the nodes in turn to answer as they can    Answered, Waiting if the cluster leaves Down, or Failed
//
// In Last, a node without a leader answers with an error, or as a policy's on_error says. In Failed, the proxy
// writes the errors itself, and the session ends. A batch also fails at its timeout, or after timers.ResendWithin of freezes.
// It fails before its next copy if its client has given up; see abandon.go.
// With --sharded, another shard may answer in Waiting or Last; see standin.go. A command that cannot move,
// such as SUBSCRIBE, ties the session to its node instead; see relay.go.
//
// In any state, a batch is in doubt once a copy has left the proxy, unless its node says that this copy had no effect.
// Only an answer ends the doubt. Until then, its copies say so, it goes to no other history or shard, and its
// error is INDOUBT.
package proxy

import (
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
	"limitd/internal/proxy/timers"
	"limitd/internal/proxy/watch"
)

// Config configures a proxy.
type Config struct {
	watch.Config
	MaxRequestBytes int   // of one command
	MaxBuffers      int64 // bytes of large commands, large replies and unread replies of all sessions

	// Port is set by package ports, and otherwise nil.
	Port Port
	// Sharded is --sharded, and needs Port. The proxy then serves no cluster without a map, lets other shards
	// stand in, and reports an outage with BUSY.
	Sharded bool
}

// DefaultConfig returns the values to start from. The bounds on sizes are a node's.
func DefaultConfig() Config {
	nodes := watch.Config{Timeout: 2500 * time.Millisecond, MaxClients: 4096, MaxShared: 256, Log: slog.Default()}
	return Config{Config: nodes, MaxRequestBytes: 3 << 20, MaxBuffers: 256 << 20}
}

// Proxy serves Redis clients.
type Proxy struct {
	cfg     Config
	nodes   *watch.Watcher
	groups  groups
	seats   seats
	buffers buffers.Budget
	stats   stats
	scripts keptScripts

	stopping atomic.Bool
	running  sync.WaitGroup // sessions

	// Events that may be frequent are logged only now and then.
	logFailure, logRefusal, logGaveUp rate.Sometimes
}

// New returns a proxy, or the error of cfg.Targets.
func New(cfg Config) (*Proxy, error) {
	p := &Proxy{cfg: cfg, groups: groups{made: time.Now(), open: map[groupKey]*group{}}}
	nodes, err := watch.New(cfg.Config, cfg.Port, &p.seats)
	if err != nil {
		return nil, err
	}
	p.nodes = nodes
	p.buffers.Max = cfg.MaxBuffers
	p.logFailure.Interval = timers.LogEvery
	p.logRefusal.Interval = timers.LogEvery
	p.logGaveUp.Interval = timers.AdviseEvery
	return p, nil
}

// Serve accepts clients until ctx ends. It then answers the commands that it has read, for at most the
// timeout, and closes all connections and the listener.
func (p *Proxy) Serve(ctx context.Context, ln net.Listener) {
	watching, stopWatching := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() { p.nodes.Run(watching) })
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
			time.Sleep(timers.AcceptRetry)
			continue
		}
		p.admit(socket.Wrap(conn))
	}

	time.Sleep(timers.Drain)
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
func (p *Proxy) Reload() { p.nodes.Reload() }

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
