// Package document keeps the policy document in force, and its earlier versions.
//
// The document is replicated as text. Compiling a large one takes much longer than a round, so
// each node leaves that to a [Compiler] in the background. Calls that need the result wait for it
// before they queue. A round that still finds it unfinished fails them with [ErrCompiling].
//
// # Terms
//
//   - The head is the record with the current version's number and hash.
//   - Patience is how long a reader waits for a compilation.
package document

import (
	"crypto/sha256"
	"time"

	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Store is the policy document in a transaction.
type Store struct {
	Patience time.Duration

	tx       *state.Tx
	compiler Compiler

	current   *policy.Compiled // nil until it is read
	version   int64
	rollbacks int // of tx, when current was read
}

// New returns the document of tx. Call Reset whenever tx begins.
func New(tx *state.Tx, compiler Compiler) Store { return Store{tx: tx, compiler: compiler} }

// Reset forgets the previous transaction and its patience.
func (s *Store) Reset() {
	s.Patience = 0
	s.current = nil
}

// Follow makes a fallback use the document that the applied state has just been checked under.
func (s *Store) Follow(applied *Store) {
	s.current = applied.current
	s.version = applied.version
	s.rollbacks = s.tx.Rollbacks()
}

// key has all versions as its records, so an entry changes them under one lock.
func (s *Store) key() txn.Key { return s.tx.System().Key(record.SystemSpace, record.DocumentKey) }

// Current returns the document in force. It stays the same for the transaction, unless that
// replaces it. It has no policies if its Err is set.
func (s *Store) Current() *policy.Compiled {
	if s.current == nil || s.rollbacks != s.tx.Rollbacks() {
		s.current, s.version = s.read()
		s.rollbacks = s.tx.Rollbacks()
	}
	return s.current
}

func (s *Store) read() (*policy.Compiled, int64) {
	b, _, _ := s.tx.System().Get(s.key(), record.HeadSubkey)
	head, err := record.DecodeDocumentHead(b)
	version := head.Version
	if err != nil { // there is none, and applying one replaces the head
		return none, version
	}
	if doc := s.compiler.Current(); doc != nil && doc.Sum == head.Sum {
		return doc, version
	}
	return s.compileStored(head.Sum, version), version
}

func (s *Store) compileStored(sum [sha256.Size]byte, version int64) *policy.Compiled {
	doc := s.compiler.Compiled(sum, func() []byte { return s.Text(version) }, s.Patience)
	if doc == nil {
		return &policy.Compiled{Document: none.Document, Sum: sum, Err: ErrCompiling}
	}
	s.compiler.Use(doc)
	return doc
}

// Version returns the number of the document in force, or 0 if there is none.
func (s *Store) Version() int64 {
	s.Current()
	return s.version
}

// Compiling reports whether the document in force is not ready.
func (s *Store) Compiling() bool { return s.Current().Err == ErrCompiling }

// Usable is Current, with an error if this node cannot decide under the document.
func (s *Store) Usable() (*policy.Compiled, error) {
	doc := s.Current()
	switch doc.Err {
	case nil:
		return doc, nil
	case ErrCompiling:
		return nil, ErrCompiling
	}
	return nil, call.Errorf(call.Unsupported, "ERR this node cannot read the stored policies; apply the document again: %v", doc.Err)
}

// Policy returns the policy that a check names.
func (s *Store) Policy(name []byte) (*policy.Policy, error) {
	doc, err := s.Usable()
	if err != nil {
		return nil, err
	}
	p := doc.Policies[string(name)]
	if p == nil {
		return nil, call.Errorf(call.NoPolicy, "ERR unknown policy %.64q; not charged. `limitd policy get` shows the policies", name)
	}
	return p, nil
}

// PolicyOfCommand is Policy for an administrative command. Its error does not repeat the name,
// which may be a secret in the wrong place.
func (s *Store) PolicyOfCommand(name string) (*policy.Policy, error) {
	doc, err := s.Usable()
	if err != nil {
		return nil, err
	}
	p := doc.Policies[name]
	if p == nil {
		return nil, call.Errorf(call.NoPolicy, "ERR unknown policy. `limitd policy get` shows the policies")
	}
	return p, nil
}
