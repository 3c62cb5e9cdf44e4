package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"

	"limitd/cluster/internal/datadir"
)

const (
	noteVersionNoLevel = 1 // written until the cluster adopts a feature level
	noteVersion        = 2 // adds the feature level

	stringHeaderLen = 2 // a string in a note starts with its length
)

// Note returns the encoded watermark, or nil before the log's first incarnation. The node saves it in
// snapshot.db with every snapshot and clock sample, and when it starts and stops.
func (s *Store) Note() []byte {
	m := s.watermark.get()
	if m.incarnation == 0 {
		return nil
	}
	m.Level = s.Level.Get()
	return m.AppendNote(nil)
}

// AppendNote appends m, encoded as a note; see "Log watermark" in cluster/FORMAT.md.
func (m Watermark) AppendNote(dst []byte) []byte {
	if m.Level == 0 {
		dst = append(dst, noteVersionNoLevel)
	} else {
		dst = append(dst, noteVersion, m.Level)
	}
	for _, n := range []uint64{m.incarnation, m.index, m.term, m.currentTerm, m.voteTerm} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	for _, s := range []string{m.raftID, m.votedFor} {
		dst = binary.LittleEndian.AppendUint16(dst, uint16(len(s)))
		dst = append(dst, s...)
	}
	return dst
}

// DecodeNote is the inverse of AppendNote. Package snapshot has already verified the checksum.
func DecodeNote(b []byte) (m Watermark, err error) {
	truncated := errors.New("log watermark is truncated")
	if len(b) == 0 {
		return m, truncated
	}
	switch b[0] {
	case noteVersionNoLevel:
		b = b[1:]
	case noteVersion:
		if len(b) < 2 || b[1] == 0 {
			return m, errors.New("log watermark has no feature level")
		}
		m.Level = b[1]
		b = b[2:]
	default:
		return m, fmt.Errorf("%w: the log watermark has version %d, this limitd reads %d", datadir.ErrVersion, b[0], noteVersion)
	}
	for _, field := range []*uint64{&m.incarnation, &m.index, &m.term, &m.currentTerm, &m.voteTerm} {
		if len(b) < uint64Len {
			return m, truncated
		}
		*field = binary.LittleEndian.Uint64(b)
		b = b[uint64Len:]
	}
	for _, field := range []*string{&m.raftID, &m.votedFor} {
		if len(b) < stringHeaderLen {
			return m, truncated
		}
		end := stringHeaderLen + int(binary.LittleEndian.Uint16(b))
		if len(b) < end {
			return m, truncated
		}
		*field = string(b[stringHeaderLen:end])
		b = b[end:]
	}
	if len(b) != 0 {
		return m, errors.New("log watermark has trailing bytes")
	}
	return m, nil
}

// CheckNote returns an error if the log is behind the note, or if either has another Raft ID than
// the identity file. It also restores the feature level from the note. note comes from the snapshot
// file at path, and is empty if that has none.
func (s *Store) CheckNote(path string, note []byte) error {
	have := s.watermark.get()
	// A log has no Raft ID before its first incarnation.
	if have.raftID != "" && have.raftID != s.RaftID {
		return raftIDError(s.Path, have.raftID, s.RaftID)
	}
	if len(note) == 0 {
		return nil
	}
	noted, err := DecodeNote(note)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if noted.raftID != s.RaftID {
		return raftIDError(path, noted.raftID, s.RaftID)
	}
	s.Level.Raise(noted.Level)
	var readErr error
	reason := have.staleReason(noted, func(index uint64) (term uint64) {
		term, readErr = s.termAt(index)
		return term
	})
	if reason != "" {
		return staleLogError(s.Path, fmt.Sprintf("%s, according to %s", reason, path))
	}
	return readErr
}

// staleReason describes how m, the log's watermark, is behind the note, or returns "" if it is not.
// termAt returns the term of an entry in the log, or 0 if there is no such entry.
func (m Watermark) staleReason(noted Watermark, termAt func(uint64) uint64) string {
	// Entries are comparable only within one incarnation. A later one may have deleted them.
	sameIncarnation := m.incarnation == noted.incarnation
	switch {
	case m.incarnation < noted.incarnation:
		return fmt.Sprintf("it is from incarnation %d but this node reached incarnation %d", m.incarnation, noted.incarnation)
	case m.currentTerm < noted.currentTerm:
		return fmt.Sprintf("its term is %d, but this node reached term %d", m.currentTerm, noted.currentTerm)
	case m.voteTerm < noted.voteTerm:
		return fmt.Sprintf("its latest vote is from term %d, but this node voted in term %d", m.voteTerm, noted.voteTerm)
	case m.voteTerm == noted.voteTerm && m.votedFor != noted.votedFor:
		return fmt.Sprintf("its vote in term %d went to %q, but this node voted for %q", m.voteTerm, m.votedFor, noted.votedFor)
	case sameIncarnation && m.index < noted.index:
		return fmt.Sprintf("it ends at entry %d, but this node had entry %d", m.index, noted.index)
	}
	term := termAt(noted.index)
	if term == 0 || noted.term == 0 {
		return "" // the entry is no longer in the log, or the note does not have its term
	}
	if sameIncarnation && term != noted.term {
		return fmt.Sprintf("its entry %d has term %d, but this node stored term %d", noted.index, term, noted.term)
	}
	return ""
}
