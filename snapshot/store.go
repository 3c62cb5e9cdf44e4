package snapshot

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	bolt "go.etcd.io/bbolt"
)

var (
	_ raft.SnapshotStore = (*Store)(nil)
	_ raft.SnapshotSink  = (*Sink)(nil)
)

// Store implements raft.SnapshotStore over the file snapshot.db in a data directory. It holds at
// most one snapshot. It is safe for concurrent use.
type Store struct {
	dir  string
	mmap int64    // Options.MaxFileSize
	lock *os.File // from lockDir
	disk disk

	// Only tests change these.
	readerIdle time.Duration // how long a Reader may be idle
	readerLife time.Duration // how long a Reader may be open
	steps      buildSteps
	maxTxPages int // see transactionPages

	// snapshotMu is held by a local snapshot from Commit to Release, and by an install from its last
	// check to its end. So no install replaces the file while the state machine acts on the result
	// of Commit. The package comment has the order of the locks.
	snapshotMu sync.Mutex
	rebuildMu  sync.Mutex     // held during a rebuild
	writeMu    sync.Mutex     // keeps transactions from writing to a file that is being replaced
	saveMu     sync.Mutex     // serializes SaveTo
	shrinking  sync.WaitGroup // the goroutines that free replaced files

	mu         sync.Mutex // guards the fields below; never held during I/O
	opts       Options
	cur        *file    // the current snapshot.db
	meta       fileMeta // as stored in cur
	local      local    // as stored in cur
	installing *Sink    // the running install, or nil
	readers    map[*Reader]struct{}
	failed     error // see Failed
	closed     bool
}

// OpenStore locks the data directory dir, which must exist, and opens or creates its snapshot file.
// It removes temporary files that a crash has left. It verifies the page structure, the metadata and
// the local data. The records are verified later, when they are read.
//
// Errors name the file. They wrap ErrLocked, ErrDamaged (see SetAside) or ErrVersion, or come from
// the operating system.
func OpenStore(dir string, o Options) (*Store, error) { return openStore(dir, o, realDisk) }

func openStore(dir string, o Options, d disk) (*Store, error) {
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	s := &Store{
		dir:        dir,
		mmap:       o.MaxFileSize,
		lock:       lock,
		disk:       d,
		readerIdle: defaultReaderIdle,
		readerLife: defaultReaderLife,
		steps:      defaultSteps(),
		maxTxPages: transactionPages,
		opts:       o,
		readers:    map[*Reader]struct{}{},
	}
	db, err := s.openFile()
	if err != nil {
		lock.Close()
		return nil, err
	}
	s.cur = &file{db: db, refs: 1}
	if err := s.load(); err != nil {
		db.Close()
		lock.Close()
		return nil, err
	}
	return s, nil
}

// openFile removes the temporary files, and opens the snapshot file or creates an empty one.
func (s *Store) openFile() (*bolt.DB, error) {
	for _, name := range []string{installName, rebuildName, runsName} {
		if err := removeIfExists(filepath.Join(s.dir, name)); err != nil {
			return nil, fmt.Errorf("remove temporary snapshot file: %w", err)
		}
	}
	err := CheckBolt(s.Path())
	if errors.Is(err, os.ErrNotExist) {
		return s.createFile()
	}
	if err != nil {
		return nil, err
	}
	return openBolt(s.Path(), s.mmap)
}

// createFile durably creates an empty snapshot file. It builds it under a temporary name, because a
// partial snapshot.db would look corrupt after a crash.
func (s *Store) createFile() (*bolt.DB, error) {
	tmp := filepath.Join(s.dir, installName)
	db, err := createBolt(tmp, s.mmap)
	if err != nil {
		return nil, err
	}
	Failpoint("create.built")
	err = makeDurable(s.disk, db)
	if err == nil {
		Failpoint("create.synced")
		_, err = renameIntoPlace(s.disk, s.dir, tmp, "create")
	}
	if err != nil {
		discard(db, tmp)
		return nil, fmt.Errorf("create %s: %w", s.Path(), err)
	}
	return db, nil
}

// load reads s.meta and s.local from the file, before the store is shared.
func (s *Store) load() error {
	return catchCorruption(s.Path(), func() error {
		return s.cur.db.View(func(tx *bolt.Tx) (err error) {
			s.meta, err = readMeta(s.Path(), tx)
			if err != nil {
				return err
			}
			s.local, err = readLocal(s.Path(), tx)
			return err
		})
	})
}

// Close cancels a running install, aborts all readers and waits for writes in progress. It then
// closes the file and unlocks the directory. Further calls do nothing.
func (s *Store) Close() error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.closed = true
	readers := s.readers
	install := s.installing
	s.readers = nil
	s.mu.Unlock()
	if install != nil {
		_ = install.Cancel()
	}
	for r := range readers {
		r.abort(ErrClosed)
	}
	s.rebuildMu.Lock() // waits for a rebuild, which sees s.closed and gives up
	defer s.rebuildMu.Unlock()
	s.writeMu.Lock() // waits for a transaction
	defer s.writeMu.Unlock()
	err := s.unref(s.cur)
	s.shrinking.Wait()
	return errors.Join(err, s.lock.Close())
}

// Path returns the path of the snapshot file.
func (s *Store) Path() string { return filepath.Join(s.dir, fileName) }

// Meta returns the metadata of the stored snapshot, or false if there is none yet.
func (s *Store) Meta() (Meta, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.meta.Meta
	m.Configuration = m.Configuration.Clone()
	return m, m.Index > 0
}

// List implements raft.SnapshotStore. It returns the snapshot, if there is one, with a size of 0.
// Only Open computes the size.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	if m, ok := s.Meta(); ok {
		return []*raft.SnapshotMeta{m.raft(0)}, nil
	}
	return nil, nil
}
