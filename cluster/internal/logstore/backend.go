package logstore

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// Values are keys of the stable store and their values.
type Values map[string][]byte

// source is the reading half of a Backend. It verifies what it returns.
type source interface {
	FirstIndex() (uint64, error)
	LastIndex() (uint64, error)
	GetLog(index uint64, l *raft.Log) error
	Values() (Values, error)
	Close() error
}

// Backend holds the log and the stable store on disk. Writes are durable on return.
type Backend interface {
	source
	// StoreLogs appends consecutive entries.
	StoreLogs(logs []*raft.Log) error
	// DeleteRange deletes entries at either end of the log.
	DeleteRange(lo, hi uint64) error
	// SetValues writes all of the values or none, and keeps other keys.
	SetValues(Values) error
}

// scan reads the whole log once: its entries must follow one another and match
// their checksums.
func (s *Store) scan() error {
	first, err := s.Backend.FirstIndex()
	if err != nil {
		return Corrupt(s.Path, err)
	}
	last, err := s.Backend.LastIndex()
	if err != nil {
		return Corrupt(s.Path, err)
	}
	if last == 0 {
		return nil
	}
	for i := first; i <= last; i++ {
		var l raft.Log
		if err := s.Read(i, &l); errors.Is(err, raft.ErrLogNotFound) {
			return Corrupt(s.Path, fmt.Errorf("entry %d is missing between %d and %d", i, first, last))
		} else if err != nil {
			return Corrupt(s.Path, err)
		}
		s.sizes[i%MaxTrailing] = uint32(len(l.Data))
		s.Term.Note(i, l.Term)
		s.marks.index, s.marks.term = i, l.Term
		switch l.Type {
		case raft.LogCommand:
			s.LastCommand.Store(i)
			s.noteVersion(&l)
		case raft.LogConfiguration:
			s.LastConfiguration = i
		}
	}
	return nil
}
