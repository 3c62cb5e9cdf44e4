package logstore

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"limitd/fsm"

	"github.com/hashicorp/raft"
)

const (
	deleteChunk = 1024  // entries deleted in one transaction, so that appends get in between
	MaxTrailing = 10240 // most entries kept behind a snapshot
	MinTrailing = 1024  // default for the fewest
	MaxAppend   = 8     // entries in one write; detecting torn writes relies on it
)

// Store is a node's Raft log and stable store. It stops at the first failure and
// keeps in memory what callers need to know without waiting for the disk.
type Store struct {
	Kind              string // Bolt or Wal
	Path              string
	RaftID            string
	LastConfiguration uint64 // index of the newest configuration at startup, or 0

	LastCommand atomic.Uint64 // no command in the log has a higher index
	Written     atomic.Uint64 // bytes of entries since the start
	Term        newestTerm
	Level       featureLevel

	// BeforeAppend, if set before Raft starts, sees valid entries just before they are written.
	BeforeAppend func([]*raft.Log)

	// Tests replace these before the store is used.
	Backend  Backend
	Readable func(data []byte) error // rejects entries of unknown versions; may be nil

	disk            *Disk
	onEntry         func(at int64, term uint64)
	onConfiguration func(index uint64, c raft.Configuration)
	marks           marks
	versions        logVersions

	// Only Raft's main loop reads and writes votes.
	voteTerm []byte // held back until the candidate arrives
	voted    bool   // this process has stored a vote

	ends      atomic.Pointer[logEnds]
	measuring sync.Mutex

	mu    sync.Mutex
	sizes [MaxTrailing]uint32 // bytes of the newest entries, by index modulo length
}

var _ raft.LogStore = (*Store)(nil)
var _ raft.MonotonicLogStore = (*Store)(nil)

// GetLog implements raft.LogStore.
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

// Read gets and checks one entry.
func (s *Store) Read(index uint64, l *raft.Log) error {
	*l = raft.Log{}
	return s.Backend.GetLog(index, l)
}

// StoreLog implements raft.LogStore.
func (s *Store) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (s *Store) StoreLogs(logs []*raft.Log) error {
	for batch := range slices.Chunk(logs, MaxAppend) {
		err := s.storeBatch(batch)
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) storeBatch(logs []*raft.Log) error {
	if err := s.checkVersions(logs); err != nil {
		return s.disk.fail(err)
	}
	if s.BeforeAppend != nil && s.disk.Failed() == nil {
		s.BeforeAppend(logs)
	}
	if err := s.disk.Write(func() error { return s.Backend.StoreLogs(logs) }); err != nil {
		return s.disk.fail(fmt.Errorf("write log %s: %w", s.Path, err))
	}
	s.stored(logs)
	_, err := s.measure()
	return err
}

// stored takes note of entries that are on disk.
func (s *Store) stored(logs []*raft.Log) {
	s.mu.Lock()
	for _, l := range logs {
		s.sizes[l.Index%MaxTrailing] = uint32(len(l.Data))
		s.Written.Add(uint64(len(l.Data)))
	}
	s.mu.Unlock()
	if n := len(logs); n > 0 {
		s.marks.update(func(m *Watermark) { m.index, m.term = logs[n-1].Index, logs[n-1].Term })
	}
	current := s.marks.get().current
	for _, l := range logs {
		s.Term.Note(l.Index, l.Term)
		if l.Type == raft.LogConfiguration && s.onConfiguration != nil {
			s.onConfiguration(l.Index, raft.DecodeConfiguration(l.Data))
		}
		if l.Type != raft.LogCommand {
			continue
		}
		s.LastCommand.Store(l.Index)
		s.noteVersion(l)
		// What a leader sends of an earlier term was decided at a time that nobody knows.
		if at, ok := fsm.EntryTime(l.Data); ok && l.Term == current && s.onEntry != nil {
			s.onEntry(at, l.Term)
		}
	}
}

// DeleteRange implements raft.LogStore. What it leaves when it is interrupted is
// contiguous: a prefix goes from its low end on, a suffix from its high end.
func (s *Store) DeleteRange(lo, hi uint64) error {
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	if lo, hi = max(lo, first), min(hi, last); last == 0 || lo > hi {
		return nil
	}
	step := func(a, b uint64) error {
		if err := s.disk.Truncate(func() error { return s.Backend.DeleteRange(a, b) }); err != nil {
			return s.disk.fail(fmt.Errorf("truncate log %s: %w", s.Path, err))
		}
		_, err := s.measure()
		return err
	}
	chunk := deleteStep(s.Kind)
	if hi < last {
		for ; lo <= hi; lo += chunk {
			if err := step(lo, min(hi, lo+chunk-1)); err != nil {
				return err
			}
		}
		return nil
	}
	if err := s.cut(lo, first); err != nil {
		return err
	}
	for end := hi; end >= lo; {
		from := lo
		if end-lo >= chunk {
			from = end - chunk + 1
		}
		if err := step(from, end); err != nil {
			return err
		}
		end = from - 1
	}
	s.Term.cut(lo)
	s.versions.cut(lo)
	if s.LastCommand.Load() >= lo {
		s.LastCommand.Store(lo - 1) // at least as high as the newest one that is left
	}
	return nil
}

// cut begins another incarnation of the log, before its entries from lo on are
// deleted: it may end earlier than noted from then on.
func (s *Store) cut(lo, first uint64) error {
	var end raft.Log // stays zero if nothing is left, or the entry cannot be read: its reader will tell
	if lo > first {
		_ = s.Read(lo-1, &end)
		end.Index = lo - 1
	}
	return s.incarnate(func(m *Watermark) { m.index, m.term = end.Index, end.Term })
}

// incarnate counts one incarnation more, on disk first, and changes the mark with it.
func (s *Store) incarnate(change func(*Watermark)) error {
	next := s.marks.get()
	next.incarnation++
	next.raftID = s.RaftID
	err := s.disk.Write(func() error { return s.Backend.SetValues(Values{incarnationKey: next.appendIncarnation(nil)}) })
	if err != nil {
		return s.disk.fail(fmt.Errorf("write %s to %s: %w", incarnationKey, s.Path, err))
	}
	s.marks.update(func(m *Watermark) {
		m.incarnation, m.raftID = next.incarnation, next.raftID
		change(m)
	})
	return nil
}

// IsMonotonic implements raft.MonotonicLogStore. True would make raft throw the
// whole log away after an installed snapshot, acknowledged entries above it
// included.
func (s *Store) IsMonotonic() bool { return false }

// Trailing is how many of the newest entries fit into so many bytes, within the
// bounds that a slow follower (floor) and the time of a truncation ask for.
func (s *Store) Trailing(budget int64, floor, first, last uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := uint64(0)
	for n < MaxTrailing && n < last && last-n >= first {
		if budget -= int64(s.sizes[(last-n)%MaxTrailing]); budget < 0 {
			break
		}
		n++
	}
	if last == 0 || n == last-first+1 {
		return MaxTrailing // the whole log fits
	}
	return max(n, floor)
}
