package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

const currentTermKey = "CurrentTerm"

// Raft stores a vote with two calls, first the term and then the candidate. If the stored candidate
// asks again in the stored term, Raft grants the vote without comparing logs. A crash between two
// writes would pair the new term with an earlier candidate, so Set writes them together.
const (
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

// unknownCandidate is what Get returns as the candidate of a vote from before this start. An earlier
// release may have stored only that vote's term. No node has this address, so Raft treats the vote
// as cast and grants it to nobody. That costs at most one election round.
const unknownCandidate = "(voted before the restart)"

// errNoValue reports a missing key. Raft recognizes it by its text.
var errNoValue = errors.New("not found")

var _ raft.StableStore = (*Store)(nil)

// loadValues verifies the stable store and initializes the watermark from it.
func (s *Store) loadValues() error {
	values, err := s.Backend.Values()
	if err != nil {
		return Corrupt(s.Path, err)
	}
	s.watermark.recordValues(values)
	return nil
}

// Set implements raft.StableStore. The value is durable on return, except for a vote's term, which
// is written with its candidate. A failure stops the store and ends the calling goroutine.
func (s *Store) Set(key, value []byte) error {
	if string(key) == voteTermKey {
		s.pendingVoteTerm = value
		return nil
	}
	values := Values{string(key): value}
	if string(key) == voteCandidateKey && s.pendingVoteTerm != nil {
		values[voteTermKey] = s.pendingVoteTerm
		s.voted = true
	}
	err := s.disk.Write(func() error { return s.Backend.SetValues(values) })
	if err != nil {
		s.disk.failAndExit(fmt.Errorf("write %s to %s: %w", key, s.Path, err))
	}
	s.watermark.recordValues(values)
	return nil
}

// Get implements raft.StableStore. It returns an error only for a missing key. A failure stops the
// store and ends the calling goroutine.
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

// GetUint64 implements raft.StableStore. A value of the wrong length is a failure, as in Get.
func (s *Store) GetUint64(key []byte) (uint64, error) {
	b, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(b) != uint64Len {
		s.disk.failAndExit(Corrupt(s.Path, fmt.Errorf("value of %s: %d bytes, not 8", key, len(b))))
	}
	return binary.BigEndian.Uint64(b), nil
}
