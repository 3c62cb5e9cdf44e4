package logstore

import (
	"fmt"
	"sync/atomic"

	"limitd/cluster/internal/datadir"
	"limitd/fsm"

	"github.com/hashicorp/raft"
)

// logVersions knows by the version of an entry an index above which the log holds no
// entry of it.
type logVersions [256]atomic.Uint64

func (s *Store) noteVersion(l *raft.Log) {
	if l.Type == raft.LogCommand && len(l.Data) > 0 {
		s.versions[l.Data[0]].Store(l.Index)
		s.Level.Raise(l.Data[0])
	}
}

// cut takes down that the entries from lo on are gone.
func (v *logVersions) cut(lo uint64) {
	for i := range v {
		if v[i].Load() >= lo {
			v[i].Store(lo - 1)
		}
	}
}

// NewestVersion is the highest version of an entry that the log holds, 1 if it holds none.
func (s *Store) NewestVersion() (uint8, error) {
	first, err := s.FirstIndex()
	if err != nil {
		return 0, err
	}
	for v := len(s.versions) - 1; v > 1 && first > 0; v-- {
		if s.versions[v].Load() >= first {
			return uint8(v), nil
		}
	}
	return 1, nil
}

// checkVersions refuses entries of a version that this node does not read. They are
// refused before they are in the log, so that it never counts for their majority, and
// never leads with them.
func (s *Store) checkVersions(logs []*raft.Log) error {
	for _, l := range logs {
		if l.Type != raft.LogCommand || s.Readable == nil {
			continue
		}
		if err := s.Readable(l.Data); err != nil {
			return datadir.WrapVersion(fmt.Errorf("entry %d of the log: %w", l.Index, err))
		}
	}
	return nil
}

// CheckReadable refuses a log with an entry after snapshotIndex whose version is above
// reads: Raft would take part in elections with it.
func (s *Store) CheckReadable(snapshotIndex uint64, reads uint8) error {
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	var unknown bool
	for v := range s.versions {
		unknown = unknown || (v < 1 || v > int(reads)) && s.versions[v].Load() > snapshotIndex
	}
	for i := snapshotIndex + 1; unknown && i <= last; i++ {
		var l raft.Log
		if err := s.Read(i, &l); err != nil {
			return Corrupt(s.Path, err)
		}
		if err := s.checkVersions([]*raft.Log{&l}); err != nil {
			return err
		}
	}
	return nil
}

// featureLevel is the highest entry version, from fsm.VersionTxn on, that the
// cluster has adopted, or 0. Features depend on it, so it never goes down, even
// while members are unreachable.
//
// The leader, or the node that bootstraps the cluster, adopts a version once every
// member reads it. Other nodes learn it from log entries and peer statuses. It
// survives a restart in the log and, after compaction, in the snapshot file's note.
type featureLevel struct{ version atomic.Uint32 }

func (l *featureLevel) Get() uint8 { return uint8(l.version.Load()) }

func (l *featureLevel) Raise(version uint8) {
	for version >= fsm.VersionTxn {
		old := l.version.Load()
		if old >= uint32(version) || l.version.CompareAndSwap(old, uint32(version)) {
			return
		}
	}
}
