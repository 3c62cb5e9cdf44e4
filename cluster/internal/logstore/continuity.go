package logstore

import (
	"errors"

	"github.com/hashicorp/raft"
)

// continuity is what must happen to a log so that it continues a snapshot.
type continuity uint8

const (
	continues continuity = iota // keep it
	diverges                    // delete it: it is older than the snapshot, or another history
	gap                         // refuse: entries between the two are gone
)

// judgeLog compares the log's bounds and its term at the snapshot's index (0: it
// has no such entry) with the snapshot. Without a snapshot, index and term are 0.
func judgeLog(first, last, termAt, index, term uint64) continuity {
	switch {
	case last == 0, first == index+1:
		return continues
	case first > index+1:
		return gap
	case index > 0 && termAt == term:
		return continues
	}
	return diverges
}

// Continues reports whether the log continues the snapshot at index and term, which
// are 0 without a snapshot. Entries missing between the two are an error.
func (s *Store) Continues(snapshotPath string, index, term uint64) (bool, error) {
	e, err := s.bounds()
	if err != nil {
		return false, err
	}
	var at raft.Log
	if err := s.Read(index, &at); err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return false, Corrupt(s.Path, err)
	}
	if base := s.marks.get().base; e.last == 0 && index < base {
		return false, lostBetween(s.Path, snapshotPath, base, index)
	}
	c := judgeLog(e.first, e.last, at.Term, index, term)
	if c == gap {
		return false, lostBetween(s.Path, snapshotPath, e.first-1, index)
	}
	return c == continues, nil
}

// SetBase records that the snapshot at index replaces the log. Deleting the entries,
// which must follow, makes that durable.
func (s *Store) SetBase(index uint64) { s.marks.update(func(m *Watermark) { m.base = index }) }
