package logstore

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// Watermark describes what the log and the stable store durably hold.
//
// A stale copy of the log is as dangerous as a corrupt one: the node has forgotten entries that it
// acknowledged and votes that it cast, and nothing in the log shows it. So the watermark is also
// saved in another file, as the note, and [Store.CheckNote] compares the two at startup.
type Watermark struct {
	raftID      string
	incarnation uint64
	base        uint64 // index of the last snapshot that replaced the whole log; not in the note

	index       uint64 // index of the last entry, or 0 if the log is empty
	term        uint64 // term of that entry, or 0 if unknown
	currentTerm uint64 // Raft's CurrentTerm
	voteTerm    uint64 // term of the last vote
	votedFor    string // candidate of the last vote

	Level uint8 // feature level; only in the note
}

// incarnationKey is the stable store's key for the incarnation, the base and the Raft ID.
const incarnationKey = "Incarnation"

// FirstWatermark returns the watermark of a node that an offline command creates. Its log is empty
// and follows a snapshot at index base, and its current term is term.
func FirstWatermark(raftID string, base, term uint64) Watermark {
	return Watermark{raftID: raftID, incarnation: 1, base: base, currentTerm: term}
}

func (m *Watermark) setLastEntry(l *raft.Log) {
	m.index = l.Index
	m.term = l.Term
}

// appendIncarnation appends the value of incarnationKey.
func (m Watermark) appendIncarnation(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, m.incarnation)
	dst = binary.BigEndian.AppendUint64(dst, m.base)
	return append(dst, m.raftID...)
}

// lockedWatermark is a store's current watermark, with the mutex that guards it.
type lockedWatermark struct {
	mu sync.Mutex
	Watermark
}

func (m *lockedWatermark) get() Watermark {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.Watermark
}

func (m *lockedWatermark) update(f func(*Watermark)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f(&m.Watermark)
}

// recordValues updates the watermark from values that are durable in the stable store. Fields whose
// keys are absent stay as they are.
func (m *lockedWatermark) recordValues(values Values) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if v, ok := values[currentTermKey]; ok {
		m.currentTerm = decodeUint64(v)
	}
	if v, ok := values[voteCandidateKey]; ok {
		m.voteTerm = decodeUint64(values[voteTermKey])
		m.votedFor = string(v)
	}
	if v := values[incarnationKey]; len(v) >= 2*uint64Len {
		m.incarnation = decodeUint64(v)
		m.base = decodeUint64(v[uint64Len:])
		m.raftID = string(v[2*uint64Len:])
	}
}

// CurrentTerm returns the stored term without waiting for the disk.
func (s *Store) CurrentTerm() uint64 { return s.watermark.get().currentTerm }

// BeginIncarnation durably records a start of the node. The caller then saves [Store.Note], after
// which any copy of the log from before this start is recognized as stale.
func (s *Store) BeginIncarnation() error { return s.nextIncarnation(func(*Watermark) {}) }

// nextIncarnation durably increments the incarnation, and stores the base and the Raft ID with it.
// Only then does it update the watermark. It applies change in the same update, so that no note has
// one without the other. An error stops the store.
func (s *Store) nextIncarnation(change func(*Watermark)) error {
	next := s.watermark.get()
	next.incarnation++
	next.raftID = s.RaftID
	values := Values{incarnationKey: next.appendIncarnation(nil)}
	err := s.disk.Write(func() error { return s.Backend.SetValues(values) })
	if err != nil {
		return s.disk.fail(fmt.Errorf("write %s to %s: %w", incarnationKey, s.Path, err))
	}
	s.watermark.update(func(m *Watermark) {
		m.incarnation = next.incarnation
		m.raftID = next.raftID
		change(m)
	})
	return nil
}
