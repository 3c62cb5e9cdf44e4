package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"limitd/cluster/internal/datadir"

	"github.com/hashicorp/raft"
)

// A copy of raft.db that is whole and old is as bad as a damaged one: the node has
// forgotten entries that it acknowledged and votes that it gave, and nothing in the
// file says so. So the node keeps two marks that must fit together. raft.db counts
// its incarnations: one more at each start, and one more before the log is cut at
// its end, as a new leader may ask. The snapshot file notes the incarnation, how
// far the log reached in it, the term and the vote, with every snapshot, with every
// receipt and when the node stops.
//
// raft.db is always written first, so it is never behind the note, except as an old
// copy. An old snapshot file is harmless if the log continues it.
//
// FORMAT.md describes both.

// Watermark is what raft.db holds, as far as it is on disk.
type Watermark struct {
	raftID      string
	incarnation uint64
	base        uint64 // index of the snapshot that the log went on from when it was emptied; not noted

	index, term uint64 // end of the log, 0: it is empty; term 0: not known
	current     uint64 // CurrentTerm
	voteTerm    uint64
	votedFor    string // in voteTerm

	Level uint8 // feature level; only in a note
}

const (
	incarnationKey = "Incarnation"
	noteVersion    = 2 // adds the feature level; a note without one is written as version 1
)

// marks is the newest mark.
type marks struct {
	mu sync.Mutex
	Watermark
}

func (m *marks) get() Watermark {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.Watermark
}

func (m *marks) update(f func(*Watermark)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f(&m.Watermark)
}

// number is the value of a stable store that is one; of another length it is damage,
// which Get tells.
func number(b []byte) uint64 {
	if len(b) < 8 {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}

// appendIncarnation appends what raft.db keeps under incarnationKey.
func (m Watermark) appendIncarnation(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, m.incarnation)
	dst = binary.BigEndian.AppendUint64(dst, m.base)
	return append(dst, m.raftID...)
}

// Note is what the snapshot file keeps.
func (s *Store) Note() []byte {
	v := s.marks.get()
	if v.incarnation == 0 {
		return nil // not opened yet
	}
	v.Level = s.Level.Get()
	return v.AppendNote(nil)
}

// AppendNote appends the form that the snapshot file stores.
func (m Watermark) AppendNote(dst []byte) []byte {
	if m.Level == 0 {
		dst = append(dst, 1)
	} else {
		dst = append(dst, noteVersion, m.Level)
	}
	for _, n := range []uint64{m.incarnation, m.index, m.term, m.current, m.voteTerm} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	for _, s := range []string{m.raftID, m.votedFor} {
		dst = binary.LittleEndian.AppendUint16(dst, uint16(len(s)))
		dst = append(dst, s...)
	}
	return dst
}

// DecodeNote reads a note whose checksum was right.
func DecodeNote(b []byte) (m Watermark, err error) {
	short := errors.New("log watermark is truncated")
	if len(b) == 0 {
		return m, short
	}
	switch b[0] {
	case 1:
		b = b[1:]
	case noteVersion:
		if len(b) < 2 || b[1] == 0 {
			return m, errors.New("log watermark has no feature level")
		}
		m.Level, b = b[1], b[2:]
	default:
		return m, fmt.Errorf("%w: the log watermark has version %d, this limitd reads %d", datadir.ErrVersion, b[0], noteVersion)
	}
	for _, n := range []*uint64{&m.incarnation, &m.index, &m.term, &m.current, &m.voteTerm} {
		if len(b) < 8 {
			return m, short
		}
		*n, b = binary.LittleEndian.Uint64(b), b[8:]
	}
	for _, s := range []*string{&m.raftID, &m.votedFor} {
		if len(b) < 2 || len(b)-2 < int(binary.LittleEndian.Uint16(b)) {
			return m, short
		}
		n := 2 + int(binary.LittleEndian.Uint16(b))
		*s, b = string(b[2:n]), b[n:]
	}
	if len(b) != 0 {
		return m, errors.New("log watermark has trailing bytes")
	}
	return m, nil
}

// FirstWatermark is the mark of a node that an offline command makes: its log is empty and
// goes on from a snapshot at base, and it knows of term.
func FirstWatermark(raftID string, base, term uint64) Watermark {
	return Watermark{raftID: raftID, incarnation: 1, base: base, current: term}
}

// behind says in what m, which raft.db holds, is behind what the snapshot file
// noted of it; "" if in nothing. termAt is the term of an entry of the log, 0 if it
// has no such entry.
func (m Watermark) behind(noted Watermark, termAt func(uint64) uint64) string {
	same := m.incarnation == noted.incarnation
	switch {
	case m.incarnation < noted.incarnation:
		return fmt.Sprintf("it is from incarnation %d but this node reached incarnation %d", m.incarnation, noted.incarnation)
	case m.current < noted.current:
		return fmt.Sprintf("its term is %d, but this node reached term %d", m.current, noted.current)
	case m.voteTerm < noted.voteTerm:
		return fmt.Sprintf("its latest vote is from term %d, but this node voted in term %d", m.voteTerm, noted.voteTerm)
	case m.voteTerm == noted.voteTerm && m.votedFor != noted.votedFor:
		return fmt.Sprintf("its vote in term %d went to %q, but this node voted for %q", m.voteTerm, m.votedFor, noted.votedFor)
	case same && m.index < noted.index:
		return fmt.Sprintf("it ends at entry %d, but this node had entry %d", m.index, noted.index)
	}
	if at := termAt(noted.index); same && at != 0 && noted.term != 0 && at != noted.term {
		return fmt.Sprintf("its entry %d has term %d, but this node stored term %d", noted.index, at, noted.term)
	}
	return ""
}

// CheckNote refuses files that are not of one node and one time: a raft.db that is
// read, the raft id of the identity file, and the note in the snapshot file at path,
// empty if it has none.
func (s *Store) CheckNote(path string, note []byte) error {
	have, raftID := s.marks.get(), s.RaftID
	if have.raftID != "" && have.raftID != raftID {
		return otherNode(s.Path, have.raftID, raftID)
	}
	if len(note) == 0 {
		return nil
	}
	noted, err := DecodeNote(note)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if noted.raftID != raftID {
		return otherNode(path, noted.raftID, raftID)
	}
	s.Level.Raise(noted.Level)
	var failed error
	behind := have.behind(noted, func(index uint64) uint64 {
		var l raft.Log
		if err := s.Read(index, &l); err != nil && !errors.Is(err, raft.ErrLogNotFound) {
			failed = Corrupt(s.Path, err)
		}
		return l.Term
	})
	if behind != "" {
		return staleLog(s.Path, fmt.Sprintf("%s, according to %s", behind, path))
	}
	return failed
}

// valuesStored records values that are in the stable store.
func (m *marks) valuesStored(values Values) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if v, ok := values[currentTermKey]; ok {
		m.current = number(v)
	}
	if v, ok := values[voteCandidateKey]; ok {
		m.voteTerm, m.votedFor = number(values[voteTermKey]), string(v)
	}
	if v := values[incarnationKey]; len(v) >= 16 {
		m.incarnation, m.base, m.raftID = number(v), number(v[8:]), string(v[16:])
	}
}

// CurrentTerm returns the stored term without waiting for the disk.
func (s *Store) CurrentTerm() uint64 { return s.marks.get().current }

// BeginIncarnation records a start of the node. The caller saves [Store.Note] afterwards.
func (s *Store) BeginIncarnation() error { return s.incarnate(func(*Watermark) {}) }
