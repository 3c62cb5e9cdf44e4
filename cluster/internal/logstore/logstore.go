package logstore

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"limitd/fsm"
)

// MaxAppend is the most entries that Store writes at once. Detecting torn writes relies on it.
const MaxAppend = 8

// Store is a node's Raft log and stable store. It stops at the first failure, and keeps in memory
// what callers need to know without waiting for the disk.
type Store struct {
	Kind              string // Bolt or Wal
	Path              string
	RaftID            string
	LastConfiguration uint64 // index of the newest configuration at startup, or 0

	LastCommand atomic.Uint64 // no command in the log has a higher index
	Written     atomic.Uint64 // bytes of entry data appended since Open
	Term        newestTerm
	Level       featureLevel

	// BeforeAppend, if set before Raft starts, sees valid entries just before they are written.
	BeforeAppend func([]*raft.Log)

	// Tests replace these before the store is used.
	Backend  Backend
	Readable func(data []byte) error // rejects entries of unknown versions; may be nil

	disk            *Disk
	onEntry         func(at, boot int64, term uint64)        // see Options
	onConfiguration func(index uint64, c raft.Configuration) // see Options
	watermark       lockedWatermark
	versions        logVersions

	// These need no lock, because only Raft's main loop reads and writes votes.
	pendingVoteTerm []byte // kept in memory until Raft sets the candidate
	voted           bool   // this process has stored a vote

	ends      atomic.Pointer[logEnds]
	refreshMu sync.Mutex // serializes refreshEnds

	sizesMu sync.Mutex
	sizes   [MaxTrailing]uint32 // data lengths of the newest entries, at index % MaxTrailing
}

var _ raft.LogStore = (*Store)(nil)
var _ raft.MonotonicLogStore = (*Store)(nil)

// GetLog implements raft.LogStore. The only error that it returns is raft.ErrLogNotFound. Any other
// stops the store and ends the calling goroutine.
func (s *Store) GetLog(index uint64, l *raft.Log) error {
	err := s.disk.Failed()
	if err == nil {
		err = s.Read(index, l)
	}
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		s.disk.failAndExit(Corrupt(s.Path, err))
	}
	return err
}

// Read reads and verifies one entry. Unlike GetLog, it leaves all errors to the caller.
func (s *Store) Read(index uint64, l *raft.Log) error {
	*l = raft.Log{}
	return s.Backend.GetLog(index, l)
}

// termAt returns the term of the entry at index, or 0 if the log has no such entry.
func (s *Store) termAt(index uint64) (uint64, error) {
	var l raft.Log
	err := s.Read(index, &l)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return l.Term, Corrupt(s.Path, err)
	}
	return l.Term, nil
}

// StoreLog implements raft.LogStore.
func (s *Store) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. The entries are durable when it returns nil. A crash or an
// error may leave a prefix of them in the log, and an error stops the store.
func (s *Store) StoreLogs(logs []*raft.Log) error {
	arrived := s.disk.Clock.Boot()
	for batch := range slices.Chunk(logs, MaxAppend) {
		err := s.storeBatch(batch, arrived)
		if err != nil {
			return err
		}
	}
	return nil
}

// storeBatch appends at most MaxAppend entries in one synced write.
func (s *Store) storeBatch(logs []*raft.Log, arrived int64) error {
	if err := s.checkVersions(logs); err != nil {
		return s.disk.fail(err)
	}
	if s.BeforeAppend != nil && s.disk.Failed() == nil {
		s.BeforeAppend(logs)
	}
	err := s.disk.Write(func() error { return s.Backend.StoreLogs(logs) })
	if err != nil {
		return s.disk.fail(fmt.Errorf("write log %s: %w", s.Path, err))
	}
	s.recordAppended(logs, arrived)
	_, err = s.refreshEnds()
	return err
}

// recordAppended updates the state in memory and runs the callbacks for new entries. They must be
// durable already, because the watermark may be saved as the note at any time.
func (s *Store) recordAppended(logs []*raft.Log, arrived int64) {
	s.sizesMu.Lock()
	for _, l := range logs {
		s.sizes[l.Index%MaxTrailing] = uint32(len(l.Data))
		s.Written.Add(uint64(len(l.Data)))
	}
	s.sizesMu.Unlock()
	if len(logs) > 0 {
		last := logs[len(logs)-1]
		s.watermark.update(func(m *Watermark) { m.setLastEntry(last) })
	}
	currentTerm := s.CurrentTerm()
	for _, l := range logs {
		s.Term.Note(l.Index, l.Term)
		switch l.Type {
		case raft.LogConfiguration:
			if s.onConfiguration != nil {
				s.onConfiguration(l.Index, raft.DecodeConfiguration(l.Data))
			}
		case raft.LogCommand:
			s.LastCommand.Store(l.Index)
			s.recordVersion(l)
			s.reportEntryTime(l, arrived, currentTerm)
		}
	}
}

// reportEntryTime passes the cluster time in a command to onEntry, which uses it as a clock sample.
func (s *Store) reportEntryTime(l *raft.Log, arrived int64, currentTerm uint64) {
	if s.onEntry == nil {
		return
	}
	if l.Term != currentTerm {
		return // an earlier leader decided the entry, and nobody knows how long ago
	}
	at, ok := fsm.EntryTime(l.Data)
	if ok {
		s.onEntry(at, arrived, l.Term)
	}
}

// IsMonotonic implements raft.MonotonicLogStore. Returning true would make Raft delete the whole log
// after installing a snapshot, including acknowledged entries that follow the snapshot.
func (s *Store) IsMonotonic() bool { return false }

// Close closes the files.
func (s *Store) Close() error { return s.Backend.Close() }
