package logstore

import (
	"fmt"
	"math"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/fsm"
)

// logVersions has, for each entry version, an upper bound on the indexes of the commands with that
// version. It is 0 for a version that the log has not held.
type logVersions [math.MaxUint8 + 1]atomic.Uint64

// recordVersion records the version of a stored command, and raises the feature level to it.
func (s *Store) recordVersion(l *raft.Log) {
	if l.Type == raft.LogCommand && len(l.Data) > 0 {
		version := l.Data[0]
		s.versions[version].Store(l.Index)
		s.Level.Raise(version)
	}
}

// forgetFrom records that the entries from lo on were deleted.
func (v *logVersions) forgetFrom(lo uint64) {
	for i := range v {
		if v[i].Load() >= lo {
			v[i].Store(lo - 1)
		}
	}
}

// mayHaveUnreadable reports whether a command after index may have a version outside 1 to reads.
func (v *logVersions) mayHaveUnreadable(index uint64, reads uint8) bool {
	for version := range v {
		readable := version >= 1 && version <= int(reads)
		if !readable && v[version].Load() > index {
			return true
		}
	}
	return false
}

// NewestVersion returns the highest entry version in the log, or 1 if it has no commands. The result
// may be too high after entries were deleted from the end.
func (s *Store) NewestVersion() (uint8, error) {
	first, err := s.FirstIndex()
	if err != nil {
		return 0, err
	}
	if first == 0 {
		return 1, nil // the log is empty
	}
	for v := len(s.versions) - 1; v > 1; v-- {
		if s.versions[v].Load() >= first {
			return uint8(v), nil
		}
	}
	return 1, nil
}

// checkVersions returns an error if this node cannot read one of the commands. It runs before they
// are stored, so that the node never counts towards their quorum or becomes leader with them.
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

// CheckReadable returns an error if a command after snapshotIndex has a version above reads. Raft
// must not start on such a log, because it would take part in elections with it.
func (s *Store) CheckReadable(snapshotIndex uint64, reads uint8) error {
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	if !s.versions.mayHaveUnreadable(snapshotIndex, reads) {
		return nil
	}
	for i := snapshotIndex + 1; i <= last; i++ {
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

// Get returns the level.
func (l *featureLevel) Get() uint8 { return uint8(l.version.Load()) }

// Raise sets the level to version, if that is higher. It writes nothing to disk.
func (l *featureLevel) Raise(version uint8) {
	if version < fsm.VersionTxn {
		return // earlier versions are not feature levels
	}
	for {
		old := l.version.Load()
		if old >= uint32(version) {
			return
		}
		if l.version.CompareAndSwap(old, uint32(version)) {
			return
		}
	}
}
