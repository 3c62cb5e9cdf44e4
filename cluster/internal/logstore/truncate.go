package logstore

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// Trailing entries are those that stay in the log after a snapshot, for slow followers.
const (
	MaxTrailing = 10240 // upper bound, which limits how long deleting them takes
	MinTrailing = 1024  // default for the lower bound
)

const (
	deleteChunk = 1024    // bbolt deletes this many entries at a time, so that appends can run in between
	deleteAll   = 1 << 40 // raft-wal deletes any number at the same cost
)

// deleteStep returns how many entries a backend of the given kind deletes in one call.
func deleteStep(kind string) uint64 {
	if kind == Wal {
		return deleteAll
	}
	return deleteChunk
}

// DeleteRange implements raft.LogStore. It durably deletes the entries from lo to hi, inclusive,
// which must be at one end of the log. A crash or an error may leave some of them, but the log never
// has a gap. An error stops the store.
func (s *Store) DeleteRange(lo, hi uint64) error {
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	lo = max(lo, first)
	hi = min(hi, last)
	if last == 0 || lo > hi {
		return nil // the log has no entry in the range
	}
	if hi < last {
		return s.deletePrefix(lo, hi)
	}
	if err := s.prepareSuffixDeletion(lo, first); err != nil {
		return err
	}
	return s.deleteSuffix(lo, hi)
}

// deletePrefix deletes the start of the log in steps, oldest entries first.
func (s *Store) deletePrefix(lo, hi uint64) error {
	step := deleteStep(s.Kind)
	for from := lo; from <= hi; from += step {
		if err := s.deleteEntries(from, min(hi, from+step-1)); err != nil {
			return err
		}
	}
	return nil
}

// prepareSuffixDeletion starts a new incarnation whose watermark ends before lo. Otherwise the
// shortened log could be behind the note, and be refused as stale at the next start. first is the
// log's first index.
func (s *Store) prepareSuffixDeletion(lo, first uint64) error {
	var newLast raft.Log // stays zero if the whole log is deleted
	if lo > first {
		// The watermark allows an unknown term. The entry's next reader reports the error.
		_ = s.Read(lo-1, &newLast)
		newLast.Index = lo - 1
	}
	return s.nextIncarnation(func(m *Watermark) { m.setLastEntry(&newLast) })
}

// deleteSuffix deletes the end of the log, or all of it, in steps, newest entries first.
func (s *Store) deleteSuffix(lo, hi uint64) error {
	step := deleteStep(s.Kind)
	for to := hi; to >= lo; {
		from := lo
		if to-lo >= step {
			from = to - step + 1
		}
		if err := s.deleteEntries(from, to); err != nil {
			return err
		}
		to = from - 1
	}
	s.Term.forgetFrom(lo)
	s.versions.forgetFrom(lo)
	if s.LastCommand.Load() >= lo {
		s.LastCommand.Store(lo - 1) // an upper bound is enough
	}
	return nil
}

// deleteEntries runs one durable step of a deletion.
func (s *Store) deleteEntries(lo, hi uint64) error {
	err := s.disk.Truncate(func() error { return s.Backend.DeleteRange(lo, hi) })
	if err != nil {
		return s.disk.fail(fmt.Errorf("truncate log %s: %w", s.Path, err))
	}
	_, err = s.refreshEnds()
	return err
}

// Trailing returns how many trailing entries to keep of a log with the entries first to last. That
// is as many of the newest as fit into budget bytes, up to MaxTrailing, but no fewer than floor. If
// the whole log fits, it returns MaxTrailing.
func (s *Store) Trailing(budget int64, floor, first, last uint64) uint64 {
	s.sizesMu.Lock()
	defer s.sizesMu.Unlock()
	fit := uint64(0)
	for index := last; index >= max(first, 1) && fit < MaxTrailing; index-- {
		budget -= int64(s.sizes[index%MaxTrailing])
		if budget < 0 {
			break
		}
		fit++
	}
	if last == 0 || fit == last-first+1 {
		return MaxTrailing
	}
	return max(fit, floor)
}
