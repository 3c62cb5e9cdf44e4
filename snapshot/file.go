package snapshot

import (
	"fmt"
	"os"

	bolt "go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

// file is an open snapshot file with a reference count. The store has a reference to the current
// file, and each reader has one to the file that it opened. So a replaced file stays open until its
// last reader is done.
type file struct {
	db   *bolt.DB
	refs int // guarded by Store.mu

	// unlinked is a second handle for shrinkAndClose. It is set once the file is durably replaced.
	unlinked *os.File
}

// ref returns the current file with a new reference, which the caller passes to unref.
func (s *Store) ref() (*file, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, fmt.Errorf("%s is %w", s.Path(), ErrClosed)
	}
	s.cur.refs++
	return s.cur, nil
}

// unref drops a reference. Dropping the last one closes the file and, if it has been replaced, frees
// its space in the background.
func (s *Store) unref(f *file) error {
	s.mu.Lock()
	f.refs--
	last := f.refs == 0
	s.mu.Unlock()
	if !last {
		return nil
	}
	err := f.db.Close()
	if f.unlinked != nil {
		s.shrinking.Go(func() { s.shrinkAndClose(f.unlinked) })
	}
	return err
}

// shrinkStep is how many bytes shrinkAndClose frees at a time.
const shrinkStep = 4 << 20

// shrinkAndClose truncates an unlinked file in steps and closes it. Freeing a large file all at once
// takes the kernel about 100 ms, during which other writes wait for the disk.
func (s *Store) shrinkAndClose(f *os.File) {
	defer f.Close() // frees whatever is left
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return
	}
	if st.Nlink != 0 {
		return // someone has made a hard link, whose contents must survive
	}
	for size := st.Size - shrinkStep; size > 0; size -= shrinkStep {
		if err := s.checkNotStopping(); err != nil {
			return
		}
		if err := f.Truncate(size); err != nil {
			return
		}
		s.progress()
	}
}
