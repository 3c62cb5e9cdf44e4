package cluster

import (
	"io"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/recovery"
)

// The log stores.
const (
	StoreBolt = logstore.Bolt    // raft.db, a bbolt file
	StoreWal  = logstore.Wal     // raft.wal, a directory of raft-wal segments
	NewStore  = logstore.Default // the default for a new data directory
)

// LogStores are the non-empty values of Config.LogStore.
var LogStores = logstore.Kinds

// ErrNoNode reports a directory that holds no node.
var ErrNoNode = recovery.ErrNoNode

// ErrVersion is why a node stops, or does not start, that holds or was sent what a
// newer limitd wrote. Nothing is damaged.
var ErrVersion = datadir.ErrVersion

// ErrSuperseded reports a node whose cluster was recovered or restored without it.
var ErrSuperseded = datadir.ErrSuperseded

type (
	// WriteHook runs a write to the log. It may delay or fail the write to simulate a disk.
	WriteHook = logstore.WriteHook
	// Survey describes the data directory of a stopped node.
	Survey = recovery.Survey
	// Recovery is the result of [Recover].
	Recovery = recovery.Recovery
	// Migration is the result of [MigrateLog].
	Migration = logstore.Migration
)

// Inspect replays the log of a stopped node in memory. It changes only the lock file.
func Inspect(dataDir string) (Survey, error) { return recovery.Inspect(dataDir) }

// Recover makes the stopped node in dataDir the only voter of its cluster, with a new
// Raft ID and generation and everything in its log. The old files move to a
// subdirectory. Calling it again finishes an interrupted recovery.
func Recover(dataDir string, self Member) (Recovery, error) {
	return RecoverIf(dataDir, self, func(Survey) error { return nil })
}

// RecoverIf is [Recover], unless approve returns an error for what the directory holds.
// An interrupted recovery needs no new approval.
func RecoverIf(dataDir string, self Member, approve func(Survey) error) (Recovery, error) {
	return recovery.Recover(dataDir, recovery.Node{ID: self.ID, Peer: self.Peer}, approve)
}

// CheckSuperseded returns an [ErrSuperseded] if the node in dataDir may be neither started nor recovered.
func CheckSuperseded(dataDir string) error { return datadir.CheckSuperseded(dataDir) }

// RestoreDir creates, in the empty dataDir, the only voter of a new cluster with the
// state saved in file. An empty store means [NewStore].
func RestoreDir(file, dataDir string, self Member, store string) (Survey, error) {
	return recovery.RestoreDir(file, dataDir, recovery.Node{ID: self.ID, Peer: self.Peer}, store)
}

// RestoreFrom is [RestoreDir] for a stream, which errors call name.
func RestoreFrom(saved io.Reader, name, dataDir string, self Member, store string) (Survey, error) {
	return recovery.RestoreFrom(saved, name, dataDir, recovery.Node{ID: self.ID, Peer: self.Peer}, store)
}

// NodeOf returns the ID of the node that owns dataDir, or an error that may wrap [ErrNoNode].
func NodeOf(dataDir string) (id string, err error) { return recovery.NodeOf(dataDir) }

// MigrateLog converts the log of a stopped node to another store. The old log is removed
// only after the copy is verified. Calling it again finishes an interrupted migration.
func MigrateLog(dataDir, to string) (Migration, error) { return recovery.MigrateLog(dataDir, to) }
