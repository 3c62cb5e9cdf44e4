package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/membership"
	"limitd/cluster/internal/recovery"
	"limitd/cluster/internal/transport"
)

const (
	commitTimeout = 25 * time.Millisecond // how soon an idle follower hears of a commit index
	maxAppend     = logstore.MaxAppend    // entries of one request; they may have 256 KiB each
	cachedEntries = 64
)

// raftConfig is raft's configuration. What is not set here is off on purpose:
// BatchApplyCh leaves futures unanswered at a shutdown, RestoreCommittedLogs
// loses the configuration.
func (n *Node) raftConfig(notify chan<- bool) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = n.replica.ServerID()
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = n.cfg.Heartbeat, n.cfg.Election, n.cfg.Lease
	c.CommitTimeout = commitTimeout
	c.MaxAppendEntries = maxAppend
	c.SnapshotInterval, c.SnapshotThreshold = n.cfg.SnapshotInterval, n.cfg.SnapshotThreshold
	c.TrailingLogs = logstore.MaxTrailing
	c.ShutdownOnRemove = false // a node that is removed stops in order (internal/membership/removal.go)
	c.NoLegacyTelemetry = true
	c.NotifyCh = notify
	c.Logger = raftLogger(n.log)
	return c
}

// StartRaft makes and starts raft over the stores; with a configuration it first
// writes that as the beginning of the log.
func (n *Node) startRaft(first *raft.Configuration) error {
	if n.life.IsStopping() {
		return membership.ErrStopped
	}
	n.formats.AdoptFirstLevel(first)
	notes := make(chan bool, 16)
	cfg := n.raftConfig(notes)
	n.replica.Transport = transport.New(transport.Config{
		Clock: n.clock, Heartbeat: n.cfg.Heartbeat, Life: n.life,
		Lease: n.lease, Replica: n.replica, Formats: n.formats, HoldLog: n.compactor.holdLog,
		CheckOrder: n.transfers.CheckOrder, Extend: n.extendRequest,
	}, n.peers.Port.StreamLayer(), cfg.Logger)
	if !n.cfg.SerialSync {
		n.replica.Logs.BeforeAppend = n.replica.SendEarly
	}
	var r *raft.Raft
	err := n.guarded(func() (err error) {
		if first != nil {
			if err := n.bootstrapLog(cfg, *first); err != nil {
				return err
			}
		}
		r, err = raft.NewRaft(cfg, n.replica.Machine(), n.cache, n.replica.Logs, n.replica.Snapshots(), n.replica.Transport)
		if err == nil {
			return nil
		}
		if err = n.loadFailed(err); err == nil {
			r, err = raft.NewRaft(cfg, n.replica.Machine(), n.cache, n.replica.Logs, n.replica.Snapshots(), n.replica.Transport)
		}
		return err
	})
	if err != nil {
		n.replica.Transport.Close()
		return n.mend(fmt.Errorf("start raft: %w", err))
	}
	n.replica.SetRaft(r)
	if n.life.IsStopping() { // Close may have found no raft to stop
		n.stopRaft(r)
		return membership.ErrStopped
	}
	n.compactor.setTrailing(r)

	seen := make(chan raft.Observation, 16)
	r.RegisterObserver(raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	}))
	n.life.Go(func() { n.proposer.WatchLeadership(notes) })
	n.life.Go(func() { n.watchLeader(seen) })
	n.life.Go(func() { n.health.probe(r) })
	n.lead.News.Announce()
	if c := n.replica.Configuration().Servers; len(c) == 1 && c[0].ID == n.replica.ServerID() {
		n.replica.Transport.Campaign() // there is nobody to wait for
	}
	return nil
}

// guarded runs f and turns the end of its goroutine by a failing store, or a
// panic of raft over one, into an error.
func (n *Node) guarded(f func() error) error {
	result := make(chan error, 1)
	go func() {
		err := errors.New("a store failed")
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("%v", p)
			}
			if failed := n.disk.Failed(); failed != nil {
				err = failed
			}
			result <- err
		}()
		err = f()
	}()
	return <-result
}

// bootstrapLog writes the first entry. A node that was stopped in the middle of
// it has a term and still an empty log.
func (n *Node) bootstrapLog(cfg *raft.Config, c raft.Configuration) error {
	err := raft.BootstrapCluster(cfg, n.cache, n.replica.Logs, n.replica.Snapshots(), n.replica.Transport, c)
	if errors.Is(err, raft.ErrCantBootstrap) && n.replica.Empty() {
		err = n.cache.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)})
	}
	return err
}

// shutdownTime is how long Close waits for raft; a disk that hangs must not keep
// the process.
const shutdownTime = 5 * time.Second

func (n *Node) stopRaft(r *raft.Raft) {
	done := make(chan struct{})
	go func() {
		r.Shutdown().Error()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(shutdownTime):
		n.log.Warn("raft did not stop in time")
	}
	n.replica.Transport.Close()
}

// raftLogger gives raft's log to slog. Raft reports its daily business as Info and
// the same trouble at every attempt; here the business is Debug, and the same
// message comes once in a while.
func raftLogger(l *slog.Logger) hclog.Logger {
	out := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Off, Output: io.Discard})
	out.RegisterSink(&raftSink{log: l, last: map[string]time.Time{}})
	return out
}

// raftSink implements hclog.SinkAdapter.
type raftSink struct {
	log  *slog.Logger
	mu   sync.Mutex
	last map[string]time.Time // by message
}

const repeatEvery = 10 * time.Second

// ordinary is what raft warns of though all is well: a member that has not got its
// first entries yet, a follower that is being caught up, a peer that hung up.
var ordinary = map[string]bool{
	"no known peers, aborting election":          true,
	"failed to get previous log":                 true,
	"appendEntries rejected, sending older logs": true,
	"failed to decode incoming command":          true,
	"failed to flush response":                   true,
}

func (s *raftSink) Accept(name string, level hclog.Level, msg string, args ...any) {
	to := slog.LevelDebug
	if level >= hclog.Warn && !ordinary[msg] { // what raft calls an error is mostly a peer that is away
		to = slog.LevelWarn
	}
	if !s.log.Enabled(context.Background(), to) || to > slog.LevelDebug && s.repeated(msg) {
		return
	}
	attrs := make([]any, 0, len(args))
	for _, a := range args {
		switch f := a.(type) {
		case hclog.Format:
			a = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		case fmt.Stringer:
			a = f.String()
		}
		attrs = append(attrs, a)
	}
	s.log.Log(context.Background(), to, "raft: "+msg, attrs...)
}

// repeated says that the message was logged a moment ago.
func (s *raftSink) repeated(msg string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.last[msg]) < repeatEvery {
		return true
	}
	s.last[msg] = now
	return false
}

// StartFromBackup makes the backup this node's snapshot. The other voters are empty, so only this
// node can win the first election, and it then sends them the snapshot.
func (n *Node) startFromBackup(backup io.Reader, first raft.Configuration) error {
	n.formats.AdoptFirstLevel(&first)
	if err := recovery.Install(backup, n.cfg.DataDir, n.replica.Snapshots(), first); err != nil {
		return fmt.Errorf("install the backup: %w", err)
	}
	n.history.LoadSource()
	return n.startRaft(nil)
}
