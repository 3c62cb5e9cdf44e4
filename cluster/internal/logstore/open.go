// Package logstore is a node's Raft log and stable store. The log is in raft-wal segments by
// default, or else in a raft-boltdb file. The stable store, which has the term and the vote, is
// always in raft-boltdb. cluster/FORMAT.md describes the files.
//
// Raft trusts its stores, so this package detects corrupt files and stale copies before Raft sees
// them. Every entry has a checksum, and a bbolt file also stores the sum of its checksums, which
// reveals a stale page. snapshot.db records the log's end, the term, the vote and the number of
// restarts, which reveals a stale log file. A node that may have forgotten what it acknowledged
// refuses to start.
package logstore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"log/slog"
	"os"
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

	// OnEntry, if set, receives the cluster time of each stored command of the current term.
	OnEntry func(at int64, term uint64)
	// OnConfiguration, if set, receives each stored configuration.
	OnConfiguration func(index uint64, c raft.Configuration)
}

// Open opens and verifies the log in a data directory. In a new directory it creates
// the log and the node's identity. An existing log is not changed before the first write.
func Open(o Options) (*Store, error) {
	found, named, err := CheckKind(o.Dir, o.Kind)
	if err != nil {
		return nil, err
	}
	kind := cmp.Or(found, o.Kind, Default)
	if noLog(o.Dir, kind) {
		if hasIdentity(o.Dir) {
			return nil, Corrupt(Path(o.Dir, kind), errMissing)
		}
		if err := Init(o.Dir, kind); err != nil {
			return nil, err
		}
		named = true
	}
	s, err := openStore(o.Dir, kind, o.Disk, false)
	if err != nil {
		return nil, err
	}
	legacy := isLegacy(s.Backend)
	s.Backend, s.Readable = o.Hook.around(s.Backend), fsm.CheckVersion
	s.onEntry, s.onConfiguration = o.OnEntry, o.OnConfiguration
	if err = s.loadIdentity(o); err == nil {
		err = s.recordKind(o, named)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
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

func openStore(dir, kind string, disk *Disk, readOnly bool) (*Store, error) {
	b, err := openLogOf(dir, kind, readOnly)
	if err != nil {
		return nil, err
	}
	s := &Store{Kind: kind, Path: Path(dir, kind), Backend: b, disk: disk}
	if err = s.loadValues(); err == nil {
		err = s.scan()
	}
	if err == nil {
		_, err = s.measure()
	}
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return s, nil
}

// Close closes the files.
func (s *Store) Close() error { return s.Backend.Close() }

// Init creates an empty log that belongs to no node yet.
func Init(dir, kind string) error {
	if err := writeStore(dir, kind); err != nil {
		return err
	}
	return createLog(dir, kind)
}

// Create creates the empty log and the identity of the node that m describes.
func Create(dir string, m Watermark, kind string) error {
	if err := Init(dir, kind); err != nil {
		return err
	}
	b, err := openLogOf(dir, kind, false)
	if err != nil {
		return err
	}
	err = b.SetValues(Values{currentTermKey: binary.BigEndian.AppendUint64(nil, m.current), incarnationKey: m.appendIncarnation(nil)})
	if err = errors.Join(err, b.Close()); err != nil {
		return err
	}
	return datadir.WriteIdentity(filepath.Join(dir, datadir.IdentityFile), m.raftID)
}

func hasIdentity(dir string) bool {
	return !datadir.MissingOrEmpty(filepath.Join(dir, datadir.IdentityFile))
}

func (s *Store) loadIdentity(o Options) (err error) {
	if err := s.restoreIdentity(o); err != nil {
		return err
	}
	if s.marks.get().index > 0 && !hasIdentity(o.Dir) {
		return datadir.Untrustedf("data directory %s has a raft log but no %s file: restore the file if you have a copy", o.Dir, datadir.IdentityFile)
	}
	s.RaftID, _, err = datadir.LoadIdentity(o.Dir, o.NodeID)
	return err
}

// restoreIdentity writes an identity file that is missing or damaged anew: a whole
// raft.db knows whose it is.
func (s *Store) restoreIdentity(o Options) error {
	raftID := s.marks.get().raftID
	if datadir.NodeID(raftID) != o.NodeID {
		return nil // loadIdentity tells
	}
	path := filepath.Join(o.Dir, datadir.IdentityFile)
	b, err := os.ReadFile(path)
	if err == nil {
		_, err = datadir.ParseIdentity(b)
	}
	if !errors.Is(err, os.ErrNotExist) && !errors.Is(err, datadir.ErrIdentity) {
		return nil
	}
	o.Logger.Warn("recreating the identity file from the raft log", "file", path, "raft_id", raftID, "reason", err)
	return datadir.WriteIdentity(path, raftID)
}

// recordKind writes KindFile unless it is valid already.
func (s *Store) recordKind(o Options, named bool) error {
	for _, other := range Kinds {
		if path := Path(o.Dir, other); other != s.Kind && datadir.Exists(path) {
			o.Logger.Warn("found an unused raft log; stop the node and run `limitd migrate-log` again to remove it", "unused", path, "store", s.Kind)
		}
	}
	if named {
		return nil
	}
	if path := filepath.Join(o.Dir, KindFile); datadir.Exists(path) || s.Kind == Wal {
		o.Logger.Warn("recreating the log-store file", "file", path, "store", s.Kind)
	}
	return writeStore(o.Dir, s.Kind)
}
