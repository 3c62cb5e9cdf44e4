// Package mirror is limitd proxy --mirror. One store answers the clients, and the other gets the same
// commands afterwards. It stands in front of the ordinary proxy, which it uses like a second Redis.
//
//	session.go  has a client's commands answered, and finds the calls among them
//	command.go  reads commands, and says which are mirrored or refused
//	login.go    the state of a connection, which can be repeated on another
//	conn.go     one connection to a store
//	reply.go    reads replies
//	scripts.go  remembers scripts, for a store that lacks them
//	queue.go    takes the calls to the second store
//	expiry.go   gives a TTL to a counter that has begun only there
//	trials.go   tries in limitd the commands that are not mirrored
//	offer.go    tells clients only of the commands that both stores have
//	gate.go     the store that answers, and the pause
//	control.go  follows the switch, and publishes the report
//	stats.go    counts calls and compares replies
//
// # Terms
//
//   - The first store is the one that answers, and the second is the other.
//   - A call is a command, or a whole transaction, that the first store has run.
//   - A drop is a call that the second store has not answered. It is never sent again.
//   - A lane is the queue of all sessions with one login and database. It keeps their calls in order, because
//     an application with a pool of connections may charge a key on one and then delete it on another.
package mirror

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/base/buffers"
	"limitd/internal/base/socket"
	"limitd/internal/base/switches"
	"limitd/internal/proxy/mirror/board"
	"limitd/internal/proxy/timers"
)

// Limitd is the ordinary proxy.
type Limitd interface {
	// Dial opens a client's connection.
	Dial(context.Context) (net.Conn, error)
	// Cluster returns the cluster's ID and its switches, or "" if no node knows a leader.
	Cluster() (string, switches.Records)
}

// Config configures a mirror.
type Config struct {
	Limitd    Limitd
	RedisAddr string
	DialRedis func(context.Context) (net.Conn, error)
	Board     board.Board
	// CheckScheme returns a board.ErrScheme if that explains a failure to reach Redis.
	CheckScheme func(ctx context.Context, failure error) error

	Timeout         time.Duration // for the sessions to end, and then for the queue to empty
	MaxClients      int
	MaxRequestBytes int
	MaxBuffers      int64
	Log             *slog.Logger
}

// Mirror serves Redis clients from two stores.
type Mirror struct {
	cfg     Config
	gate    gate
	queue   queue
	scripts scripts
	stats   stats
	trials  trials
	offer   offer
	control control
	buffers buffers.Budget

	clients     atomic.Int64
	missedUnder atomic.Int64 // the number of the switch when Redis last missed a call
}

// New returns a mirror. It fails if Redis answers and is unsuitable, but not if it is down. cfg.Limitd must be serving.
func New(ctx context.Context, cfg Config) (*Mirror, error) {
	m := &Mirror{cfg: cfg, scripts: newScripts(), stats: newStats()}
	m.gate.changed = make(chan struct{})
	m.queue = queue{m: m, lanes: map[route]*lane{}}
	m.trials.waiting = make(chan trial, maxWaitingTrials)
	m.offer.assume()
	m.control = newControl(m)
	m.buffers.Max = cfg.MaxBuffers
	return m, m.control.start(ctx)
}

// Answering returns the first store.
func (m *Mirror) Answering() switches.Store { return m.gate.position().Store() }

// RedisError returns why Redis has not been usable since the start, or nil. A refusal of the proxy's own login
// does not count, because the clients have theirs.
func (m *Mirror) RedisError() error {
	if err := m.control.checkError(); !errors.As(err, new(redis.Error)) {
		return err
	}
	return nil
}

// Serve accepts clients until ctx ends. It then answers the commands that it has read, and empties the queue.
func (m *Mirror) Serve(ctx context.Context, ln net.Listener) {
	following, stopFollowing := context.WithCancel(context.Background())
	var followers, sessions sync.WaitGroup
	followers.Go(func() { m.control.followRedis(following) })
	followers.Go(func() { m.control.followLimitd(following) })
	followers.Go(func() { m.runTrials(following) })
	defer followers.Wait()
	defer stopFollowing()
	defer context.AfterFunc(ctx, func() { ln.Close() })()
	m.control.awaitSwitch(ctx)

	working, abort := context.WithCancel(context.Background())
	defer abort()
	reading, stopReading := context.WithCancel(context.Background())
	defer stopReading()
	for {
		conn, err := ln.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			time.AfterFunc(timers.Drain, stopReading)
			time.AfterFunc(m.cfg.Timeout, abort)
			sessions.Wait()
			m.queue.drain(m.cfg.Timeout)
			return
		case err != nil: // such as too many open files
			m.cfg.Log.Error("cannot accept a client", "error", err)
			time.Sleep(time.Second)
		case int(m.clients.Load()) >= m.cfg.MaxClients:
			conn.Write([]byte("-ERR max number of clients reached (limitd proxy --max-clients)\r\n")) // a new socket does not block
			conn.Close()
		default:
			m.clients.Add(1)
			sessions.Go(func() {
				defer m.clients.Add(-1)
				s := newSession(m, socket.Wrap(conn))
				defer context.AfterFunc(reading, s.stopReading)()
				s.serve(working)
			})
		}
	}
}
