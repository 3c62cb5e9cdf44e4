package snapshot

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// Header is the replicated part of a snapshot's metadata, and is part of the stream. It is the same
// on every node that has applied the batch Last. A batch is a Raft entry of the state machine.
type Header struct {
	Last       uint64   // Raft index of the last batch that took effect
	T          int64    // cluster time, in ns
	Offset     int64    // calendar offset: the date minus the cluster time, in ns
	Chain      uint64   // chained hash of the batches that took effect
	ClusterID  [16]byte // zero until the cluster has an ID
	Generation uint64   // of the cluster; each offline recovery raises it
}

// Meta describes a stored snapshot: its Header, and its position in this node's Raft log.
type Meta struct {
	Header
	Index, Term        uint64
	Configuration      raft.Configuration
	ConfigurationIndex uint64
}

// id returns the snapshot's ID for Raft. A term and an index identify exactly one state.
func (m *Meta) id() string { return fmt.Sprintf("%d-%d", m.Term, m.Index) }

// raft returns m in Raft's form. size is the length of the stream.
func (m *Meta) raft(size int64) *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: m.id(), Index: m.Index, Term: m.Term,
		Configuration: m.Configuration, ConfigurationIndex: m.ConfigurationIndex, Size: size,
	}
}

// Record is one record of the file or the stream, or one change passed to a [Sink].
type Record struct {
	Name    []byte // from [AppendName]; the file and the stream are sorted by it
	State   []byte // opaque, at most MaxState bytes
	Expiry  int64  // cluster time, in ns, from which the record counts as absent
	Deleted bool   // only in a change: remove the record, or many; see [Sink.Commit]
}

// isBulkDeletion reports whether r deletes all records, or all in one namespace.
func (r *Record) isBulkDeletion() bool { return r.Deleted && len(r.Name) <= namespaceLen }

// Receipt is a clock sample: the cluster time was At when this machine's CLOCK_BOOTTIME was Boot,
// during the boot BootID. It is valid only on this node, so it is in the file but not in the stream.
type Receipt struct {
	At, Boot int64 // ns
	BootID   string
}
