package snapshot

import (
	"errors"
	"fmt"
	"os"

	bolt "go.etcd.io/bbolt"
)

// write runs fn in one synced transaction on the current file. After an error, either the file is
// unchanged or the store has failed. The caller holds writeMu.
func (s *Store) write(fn func(*bolt.Tx) error) error {
	if err := s.checkNotFailed(); err != nil {
		return err
	}
	f, err := s.ref()
	if err != nil {
		return err
	}
	defer s.unref(f)
	usable, err := update(s.Path(), f.db, fn)
	if !usable {
		s.fail(err)
	}
	return err
}

// replaceFile makes db the store's file. db is the temporary file at path, which has its records.
// replaceFile adds m and the newest local data, syncs it, and renames it into place. The caller holds
// snapshotMu and writeMu. point is the prefix of the failpoints' names.
//
// If renamed is false, the store is unchanged and the caller discards db. Otherwise the store owns
// db, even if there is an error. The new snapshot is durable if there is none.
func (s *Store) replaceFile(point, path string, db *bolt.DB, m *fileMeta) (renamed bool, err error) {
	local := s.newestLocal()
	m.version = s.writeVersion()
	_, err = update(path, db, func(tx *bolt.Tx) error { return putMetaAndLocal(tx, *m, local) })
	if err != nil {
		return false, err
	}
	if err := makeDurable(s.disk, db); err != nil {
		return false, err
	}
	s.progress()
	Failpoint(point + ".synced")

	// Open the old file while it has a name, to shrink it later. If that fails, the handle is nil and
	// the file's space is freed all at once.
	oldHandle, _ := os.OpenFile(s.Path(), os.O_RDWR, 0)
	renamed, err = renameIntoPlace(s.disk, s.dir, path, point)
	if !renamed {
		oldHandle.Close()
		return false, err
	}
	if err != nil {
		// The directory was not synced, so a crash may bring back the old file. It must not be
		// shrunk, and further writes to the new one could be lost.
		oldHandle.Close()
		oldHandle = nil
		s.fail(err)
	}

	s.mu.Lock()
	old := s.cur
	old.unlinked = oldHandle
	s.cur = &file{db: db, refs: 1}
	s.meta = *m
	s.local = local
	s.mu.Unlock()
	Failpoint(point + ".swapped")
	return true, errors.Join(err, s.unref(old))
}

// fail makes the store refuse all further writes. Only the first error is kept.
func (s *Store) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed == nil {
		s.failed = err
	}
}

// stopAfterDiskError refuses all further writes if err is an I/O error. A full disk does not count.
func (s *Store) stopAfterDiskError(err error) {
	if isDiskFailure(err) {
		s.fail(err)
	}
}

// Failed returns the error that made the store refuse all writes, or nil. That is a write with an
// unknown outcome, or a failure of the disk. Only a restart clears it.
func (s *Store) Failed() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failed
}

// checkNotFailed returns the error with which a failed store refuses a write, or nil.
func (s *Store) checkNotFailed() error {
	if err := s.Failed(); err != nil {
		return fmt.Errorf("an earlier write failed, restart the node: %w", err)
	}
	return nil
}
