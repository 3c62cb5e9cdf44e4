package snapshot

import (
	"github.com/hashicorp/raft"
)

// Header is the replicated part of a snapshot's meta data. It is the same on every node that has applied the batch Last, and it is
// in the stream.
type Header struct {
	Last       uint64   // Raft index of the last batch that took effect
	T          int64    // cluster time, ns
	Offset     int64    // calendar offset, ns
	Chain      uint64   // chain hash over the batches that took effect
	ClusterID  [16]byte // zero: none yet
	Generation uint64   // of the cluster id; moved by an offline recovery
}

// Meta is the meta data of the file: the Header and where the snapshot stands in this node's log.
type Meta struct {
	Header
	Index, Term        uint64
	Configuration      raft.Configuration
	ConfigurationIndex uint64
}

// Record is one record of the file or the stream.
type Record struct {
	Name    []byte // as [AppendName] writes it; names order the file and the stream
	State   []byte // at most MaxState bytes, opaque
	Expiry  int64  // cluster time, ns, from which the record means the same as none
	Deleted bool   // Commit only: remove it; see Sink.Commit for what short names remove
}

// Receipt says that cluster time was At when this machine's CLOCK_BOOTTIME was Boot, in the boot BootID. It is this node's own
// knowledge: kept in the file, never in a stream.
type Receipt struct {
	At, Boot int64 // ns
	BootID   string
}
