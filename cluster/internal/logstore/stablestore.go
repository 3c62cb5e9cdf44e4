package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

const currentTermKey = "CurrentTerm"

// Raft stores a vote with two calls, first the term and then the candidate, and
// repeats a stored vote without comparing logs. A crash between two writes would
// pair the new term with an earlier candidate, so Set writes them together.
const (
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

// unknownCandidate replaces the candidate of a vote found at startup, which an
// earlier release may have torn. It is nobody's address, so the vote counts as cast
// and is not repeated. That costs at most one election round.
const unknownCandidate = "(voted before the restart)"

// errNoValue is for a missing key. Raft compares its text.
var errNoValue = errors.New("not found")

var _ raft.StableStore = (*Store)(nil)

// loadValues reads and checks the stable store.
func (s *Store) loadValues() error {
	values, err := s.Backend.Values()
	if err != nil {
		return Corrupt(s.Path, err)
	}
	s.marks.valuesStored(values)
	return nil
}

// Set implements raft.StableStore.
func (s *Store) Set(key, value []byte) error {
	if string(key) == voteTermKey {
		s.voteTerm = value
		return nil
	}
	values := Values{string(key): value}
	if string(key) == voteCandidateKey && s.voteTerm != nil {
		values[voteTermKey], s.voted = s.voteTerm, true
	}
	if err := s.disk.Write(func() error { return s.Backend.SetValues(values) }); err != nil {
		s.disk.failAndExit(fmt.Errorf("write %s to %s: %w", key, s.Path, err))
	}
	s.marks.valuesStored(values)
	return nil
}

// Get implements raft.StableStore.
func (s *Store) Get(key []byte) ([]byte, error) {
	var values Values
	err := s.disk.Failed()
	if err == nil {
		values, err = s.Backend.Values()
	}
	if err != nil {
		s.disk.failAndExit(Corrupt(s.Path, err))
	}
	v, ok := values[string(key)]
	if !ok {
		return nil, errNoValue
	}
	if string(key) == voteCandidateKey && !s.voted {
		v = []byte(unknownCandidate)
	}
	return v, nil
}

// SetUint64 implements raft.StableStore.
func (s *Store) SetUint64(key []byte, v uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, v))
}

// GetUint64 implements raft.StableStore.
func (s *Store) GetUint64(key []byte) (uint64, error) {
	b, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(b) != 8 {
		s.disk.failAndExit(Corrupt(s.Path, fmt.Errorf("value of %s: %d bytes, not 8", key, len(b))))
	}
	return binary.BigEndian.Uint64(b), nil
}
