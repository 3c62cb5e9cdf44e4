package logstore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/fsm"
)

// Options configure [Open].
type Options struct {
	Dir    string // locked by the caller
	Kind   string // empty: the kind in Dir, or Default if Dir is new
	NodeID string
	Disk   *Disk
	Logger *slog.Logger
	Hook   WriteHook // may be nil

	// OnEntry, if set, receives the cluster time of each stored command of the current term, and the
	// boot time before its write.
	OnEntry func(at, boot int64, term uint64)
	// OnConfiguration, if set, receives each stored configuration.
	OnConfiguration func(index uint64, c raft.Configuration)
}

// Open opens and verifies the log in a data directory. In a new directory it creates the log and the
// node's identity. It may repair the identity file and KindFile, but does not change an existing log.
//
// Before Raft starts, the caller must compare the log with the snapshot file, using
// [Store.CheckNote] and [Store.Continues], and then call [Store.BeginIncarnation].
func Open(o Options) (*Store, error) {
	found, kindRecorded, err := CheckKind(o.Dir, o.Kind)
	if err != nil {
		return nil, err
	}
	kind := cmp.Or(found, o.Kind, Default)
	if logMissing(o.Dir, kind) {
		// The identity file is created after the log, so it proves that there was one.
		if hasIdentity(o.Dir) {
			return nil, Corrupt(Path(o.Dir, kind), errMissing)
		}
		if err := Init(o.Dir, kind); err != nil {
			return nil, err
		}
		kindRecorded = true
	}
	s, err := openStore(o.Dir, kind, o.Disk, false)
	if err != nil {
		return nil, err
	}
	legacy := isLegacy(s.Backend)
	s.Backend = o.Hook.wrap(s.Backend)
	s.Readable = fsm.CheckVersion
	s.onEntry = o.OnEntry
	s.onConfiguration = o.OnConfiguration
	if err := s.loadIdentity(o); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.warnOfUnusedLogs(o)
	if !kindRecorded {
		if err := s.restoreKindFile(o); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	if legacy {
		o.Logger.Info("upgrading the raft log format; older releases will refuse this data directory", "path", s.Path, "format", boltVersion)
	}
	return s, nil
}

// isLegacy reports whether the first write to a newly opened backend will upgrade it.
func isLegacy(b Backend) bool {
	if w, ok := b.(*walLog); ok {
		b = w.meta.boltLog
	}
	_, old := b.(*boltLog).file.(legacyBolt)
	return old
}

// OpenOffline opens and verifies the log of the stopped node raftID for reading.
func OpenOffline(dir, kind, raftID string) (*Store, error) {
	s, err := openStore(dir, kind, NewDisk(nil, func(error) {}), true)
	if err == nil {
		s.RaftID = raftID
	}
	return s, err
}

// openStore opens an existing log, verifies all of it and builds the state in memory.
func openStore(dir, kind string, disk *Disk, readOnly bool) (*Store, error) {
	b, err := openBackend(dir, kind, readOnly)
	if err != nil {
		return nil, err
	}
	s := &Store{Kind: kind, Path: Path(dir, kind), Backend: b, disk: disk}
	if err := s.loadValues(); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	if err := s.scanLog(); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	if _, err := s.refreshEnds(); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return s, nil
}

// scanLog verifies that every entry is present and matches its checksum, and records what the store
// keeps in memory about it. It takes no locks, because the store is not shared yet.
func (s *Store) scanLog() error {
	first, last, err := logBounds(s.Backend)
	if err != nil {
		return Corrupt(s.Path, err)
	}
	if last == 0 {
		return nil
	}
	for i := first; i <= last; i++ {
		var l raft.Log
		err := s.Read(i, &l)
		if errors.Is(err, raft.ErrLogNotFound) {
			return Corrupt(s.Path, fmt.Errorf("entry %d is missing between %d and %d", i, first, last))
		}
		if err != nil {
			return Corrupt(s.Path, err)
		}
		s.sizes[i%MaxTrailing] = uint32(len(l.Data))
		s.Term.Note(i, l.Term)
		s.watermark.setLastEntry(&l)
		switch l.Type {
		case raft.LogCommand:
			s.LastCommand.Store(i)
			s.recordVersion(&l)
		case raft.LogConfiguration:
			s.LastConfiguration = i
		}
	}
	return nil
}

// Init durably creates KindFile and then an empty log that belongs to no node yet.
func Init(dir, kind string) error {
	if err := writeKindFile(dir, kind); err != nil {
		return err
	}
	return createLog(dir, kind)
}

// Create durably creates the empty log, and then the identity file, of the node that m describes.
func Create(dir string, m Watermark, kind string) error {
	if err := Init(dir, kind); err != nil {
		return err
	}
	b, err := openBackend(dir, kind, false)
	if err != nil {
		return err
	}
	writeErr := b.SetValues(Values{
		currentTermKey: binary.BigEndian.AppendUint64(nil, m.currentTerm),
		incarnationKey: m.appendIncarnation(nil),
	})
	if err := errors.Join(writeErr, b.Close()); err != nil {
		return err
	}
	return datadir.WriteIdentity(filepath.Join(dir, datadir.IdentityFile), m.raftID)
}
