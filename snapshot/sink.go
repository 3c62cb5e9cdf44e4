package snapshot

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
	bolt "go.etcd.io/bbolt"
)

// Sink is the raft.SnapshotSink of a Store. Raft creates one in the same way for a local snapshot
// and for an install, so the calls that follow decide which it is:
//
//   - A local snapshot calls Add any number of times, and then Commit, Close and Release.
//   - An install calls Write until the stream ends, and then Close.
//
// Use a sink from one goroutine at a time.
type Sink struct {
	s    *Store
	meta fileMeta

	mu     sync.Mutex // needed because Store.Close cancels an install from another goroutine
	kind   sinkKind
	closed bool  // Close or Cancel was called
	err    error // the result of Commit or of the install, which Close returns

	// For a local snapshot (commit.go).
	holdsSnapshotMu bool     // from Commit to Release
	runs            *runFile // nil until the first run

	// For an install (install.go).
	pipe    *io.PipeWriter // carries the stream to the goroutine that builds the new file
	built   chan error     // receives that goroutine's result
	builder *builder       // the new file, until it is discarded or put in place
	db      *bolt.DB       // the same file, once it is complete
}

type sinkKind int

const (
	kindUndecided sinkKind = iota
	kindLocal              // set by Commit
	kindInstall            // set by Write
)

// Create implements raft.SnapshotStore. It returns a [Sink] for the snapshot at index and term, with
// the configuration c from the entry at index ci. It writes nothing.
func (s *Store) Create(_ raft.SnapshotVersion, index, term uint64, c raft.Configuration, ci uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if err := s.checkNotFailed(); err != nil {
		return nil, err
	}
	if index == 0 {
		return nil, fmt.Errorf("%s: cannot create a snapshot at index 0", s.Path())
	}
	return &Sink{s: s, meta: fileMeta{Meta: Meta{Index: index, Term: term, Configuration: c.Clone(), ConfigurationIndex: ci}}}, nil
}

// ID returns the snapshot's ID, as List and Open use it.
func (k *Sink) ID() string { return k.meta.id() }

// Close returns nil if the store has durably written the snapshot. For an install it does the last
// steps: it verifies the end of the stream and puts the new file in place. For a local snapshot it
// only returns the result of Commit. After Cancel it does nothing, and nil does not mean success.
func (k *Sink) Close() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return k.err
	}
	k.closed = true
	switch k.kind {
	case kindUndecided:
		k.err = fmt.Errorf("snapshot %s: closed before any data was written", k.ID())
	case kindInstall:
		k.err = k.finishInstall()
	}
	return k.err
}

// Cancel closes the sink and discards an unfinished install. It does not undo Commit, and a local
// snapshot still needs Release.
func (k *Sink) Cancel() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return nil
	}
	k.closed = true
	if k.kind == kindInstall {
		k.abortInstall(errors.New("cancelled"))
	}
	return nil
}
