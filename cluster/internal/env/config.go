package env

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"limitd/cluster/internal/clock"
	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/reconfig"
	"limitd/internal/base/peertls"
)

// Clock supplies boot time, a boot ID and wall time. Tests replace the system clock.
type Clock = clock.Clock

// Network carries the connections between nodes. The default is TCP.
type Network = peer.Network

// Config of a node. Zero values stand for the defaults that the comments name.
type Config struct {
	ID       string   // this node's id in Members
	Members  []Member // as listed; the first one bootstraps. One member: a cluster of one
	DataDir  string
	Insecure bool // allow peer addresses beyond loopback without TLS

	PeerListen string               // address to bind; empty: this node's Peer in Members, which is the advertised one
	TLS        *peertls.Credentials // mutual TLS between peers; nil: plaintext

	// AutoJoin makes an empty node join through the peer ports of Members if they already have
	// a cluster, replacing the member at its own address if that has the same ID.
	AutoJoin bool

	// Discover returns peer addresses at which other nodes may be, also beside an error. With it,
	// Members lists only this node, which never bootstraps until cluster.Node.Init. It implies AutoJoin.
	Discover func(context.Context) ([]string, error)
	// Voters is how many voters the leader keeps, once all voters have the same number. Further
	// nodes are spares. 0: every node that joins becomes a voter. The default with Discover is 3.
	Voters int
	// Zone names the nodes that may fail together with this one. With Voters, the leader spreads the votes over the zones.
	Zone string
	// StopTimeout bounds cluster.Node.Retire. The default is DefaultStopTimeout.
	StopTimeout time.Duration
	// FinalBackup makes cluster.Node.Retire leave a third of StopTimeout for a backup, if no member stays.
	FinalBackup bool
	// BackupURL is where the backups are, for the advice of a node that finds no cluster. It may be empty.
	BackupURL string

	// Join asks a running cluster to take in this node, which waits under RaftID. It is
	// called while the data directory is empty, again and again until it returns nil or an
	// error that wraps ErrJoinRefused. nil function: the node founds its cluster with Members.
	Join     func(ctx context.Context, raftID string, nonVoter bool) error
	NonVoter bool // with Join or AutoJoin: stay a non-voter until promoted

	NoFastFailover bool // wait for the heartbeat timeout even if the leader refuses connections

	SilenceTimeout time.Duration // suspect a leader that gives no sign of life for this long; 0: never

	Heartbeat, Election, Lease time.Duration // 1 s each
	DiskStall                  time.Duration // 60 s: exit when a write takes longer
	FoundingWait               time.Duration // 1.5 s: with one member, listen for members of a cluster before founding one
	LogStore                   string        // what keeps the log, StoreBolt or StoreWal; empty: what the data directory was made with, NewStore in a new one
	SnapshotInterval           time.Duration // 30 s
	SnapshotThreshold          uint64        // 4096 entries
	SnapshotRecords            int           // 500,000 changed records make a snapshot due, whatever the entries
	SnapshotPortion            int           // for tests: the changed records from which a snapshot is written as a new file; 0: fsm's default
	MaxMemory                  int64         // the table's limit in bytes, near which snapshots come sooner to free deleted records; 0: none
	TrailingBytes              int64         // 256 MiB of log kept behind a snapshot
	TrailingFloor              uint64        // 1024 entries of it are kept whatever their bytes
	MinFreeDisk                int64         // 256 MiB; below it charges are refused

	Version  string // of the binary, shown to peers
	ZoneData string // version of the time zone data, compared with the peers'
	Logger   *slog.Logger
	Clock    Clock              // nil: the machine's
	Network  Network            // of the peers; nil: the machine's
	Distance time.Duration      // a simulated round trip to all peers
	NoPacing bool               // read and install snapshots without yielding the CPU; for simulations
	Write    logstore.WriteHook // nil; around each write to the log, and of a term or vote: simulates a disk
	Removed  func(error)        // called once when the node is no member any more (wraps ErrRemoved): stop it in order; nil: Fatal
	Fatal    func(error)        // called once when the node must not go on (fail-stop); cmd prints the reason and exits

	Endpoints map[string]string // further addresses of this node for clients, by name

	// Restart is called at most once, when the node needs to be closed and opened again. It must not block.
	// If it is nil, the node takes no part in cluster.Node.Recover, and does not join again after its removal.
	Restart func(reconfig.Restart)
	// WasReady starts the node with Status.WasReady.
	WasReady bool

	// Busy reports whether this node's own load may explain its late answers. It then stays the leader. May be nil.
	Busy func() bool
	// CPUUsed returns the cores that this process used in the last second, as Busy has measured them. CPULimit returns
	// those that its quota allows, or 0. A leader hands over only to a voter with room for its load. Both may be nil.
	CPUUsed, CPULimit func() float64

	SerialSync bool // as leader, sync an entry before sending it instead of meanwhile

	FeatureLevel int // report at most this level, and write no newer format; 0: no bound
}

// WithDefaults replaces the zero values that stand for a default.
func WithDefaults(c Config) Config {
	for _, d := range []*time.Duration{&c.Heartbeat, &c.Election, &c.Lease} {
		setDefault(d, time.Second)
	}
	setDefault(&c.StopTimeout, DefaultStopTimeout)
	setDefault(&c.DiskStall, time.Minute)
	setDefault(&c.FoundingWait, foundingWait)
	setDefault(&c.SnapshotInterval, 30*time.Second)
	setDefault(&c.SnapshotThreshold, 4096)
	setDefault(&c.SnapshotRecords, 500_000)
	setDefault(&c.TrailingBytes, 256<<20)
	setDefault(&c.TrailingFloor, logstore.MinTrailing)
	setDefault(&c.MinFreeDisk, 256<<20)
	if c.Discover != nil {
		c.AutoJoin = true
		setDefault(&c.Voters, 3)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Clock == nil {
		c.Clock = clock.Machine{}
	}
	if c.Fatal == nil {
		c.Fatal = func(err error) { panic(err) }
	}
	return c
}

func setDefault[T comparable](p *T, v T) {
	var zero T
	if *p == zero {
		*p = v
	}
}

// Validate returns all that is wrong with the configuration, each error naming
// the key as the configuration file writes it.
func Validate(c Config) error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }

	if c.DataDir == "" {
		bad("node.data: no data directory")
	}
	if len(c.Members) == 0 {
		bad("node: no node is listed")
	}
	ids, peers := map[string]bool{}, map[string]bool{}
	for _, m := range c.Members {
		if m.ID == "" {
			bad("node.id: a listed node has no id")
		}
		if ids[m.ID] {
			bad("node.id: %q is listed twice", m.ID)
		}
		ids[m.ID] = true
		if peers[m.Peer] {
			bad("node.peer: %q is the address of two nodes", m.Peer)
		}
		peers[m.Peer] = true
		switch host, _, err := net.SplitHostPort(m.Peer); {
		case err != nil:
			bad("node.peer of %s: %q is not host:port", m.ID, m.Peer)
		case !c.Insecure && c.TLS == nil && !IsLoopback(host):
			bad("node.peer of %s: %s is not a loopback address and the peer port has no TLS: pass --cluster-secret-file, or set peers.insecure = true only on a trusted network", m.ID, m.Peer)
		}
	}
	if len(c.Members) > 0 && !ids[c.ID] {
		bad("node.id: %q is not a listed node", c.ID)
	}
	for _, d := range []struct {
		key string
		v   time.Duration
	}{{"raft.heartbeat", c.Heartbeat}, {"raft.election", c.Election}, {"raft.lease", c.Lease}} {
		if d.v < 20*time.Millisecond {
			bad("%s: %s is shorter than 20ms", d.key, d.v)
		}
	}
	if c.Lease > c.Heartbeat {
		bad("raft.lease: %s is longer than raft.heartbeat, %s", c.Lease, c.Heartbeat)
	}
	if c.Election < c.Heartbeat {
		bad("raft.election: %s is shorter than raft.heartbeat, %s", c.Election, c.Heartbeat)
	}
	if c.LogStore != "" && !slices.Contains(logstore.Kinds, c.LogStore) {
		bad("raft.log_store: %q is unknown: use %q or %q", c.LogStore, logstore.Bolt, logstore.Wal)
	}
	if c.SilenceTimeout != 0 && c.SilenceTimeout < 20*time.Millisecond {
		bad("raft.silence_timeout: %s is shorter than 20ms", c.SilenceTimeout)
	}
	if c.DiskStall < c.Heartbeat {
		bad("raft.disk_stall: %s is shorter than raft.heartbeat, %s", c.DiskStall, c.Heartbeat)
	}
	return errors.Join(errs...)
}

// DefaultStopTimeout leaves room for the rest of a stop within the 30 s that Kubernetes and ECS allow by default.
const DefaultStopTimeout = 20 * time.Second

// foundingWait is the default of Config.FoundingWait. It covers one status poll and the redial before it.
const foundingWait = CheckEvery + 2*peer.MaxRedial
