package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"limitd/internal/base/osutil"
)

const (
	walSpareName     = "spare"   // in the WAL's directory
	smallSegmentSize = 1 << 20   // size of a new segment if the spare is not ready
	zerosPerStep     = 128 << 10 // bytes sent to the disk at once; more would delay an append's sync
	zerosPerWrite    = 32 << 10  // bytes in one system call; see writeZeros
	zerosPerByte     = 2         // bytes of the spare to fill for each byte appended to the log
)

// walSpare prepares the file of the next segment in the background. The appends set its pace, so
// that it is ready when half a segment has been written.
//
// The file is filled with zeros, not just allocated. On a journaling file system, the first write to
// an allocated block goes through the journal, which makes a synced append three times as slow.
type walSpare struct {
	dir    string
	size   int64
	onFail func(error)    // called if the disk has failed
	filler sync.WaitGroup // the goroutine that runs fill

	// mu guards the fields below, except that fill owns f and filled while running is set.
	mu      sync.Mutex
	f       *os.File // nil until the first step
	filled  int64    // bytes of zeros written
	goal    int64    // bytes of zeros that the appends so far call for
	running bool
	ready   bool // the file is complete and synced
	failed  bool // filling failed, and is not tried again until the next segment starts
}

// appended raises the goal after an append of n bytes, and starts fill if there is work for it.
func (s *walSpare) appended(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.goal += zerosPerByte * int64(n)
	if s.running {
		return // fill will see the new goal
	}
	if s.ready || s.failed {
		return // nothing to do until the next take
	}
	if s.stepDue() {
		s.running = true
		s.filler.Go(s.fill)
	}
}

// fill writes zeros until it has caught up with the goal. After an error it removes the file, and
// the next segment is created without a spare.
func (s *walSpare) fill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.stepDue() && !s.failed {
		s.mu.Unlock()
		err := s.fillStep()
		// Only a failed disk stops the log. Other errors, such as a full disk, are reported if they
		// also prevent creating the next segment.
		if errors.Is(err, unix.EIO) || errors.Is(err, unix.EROFS) {
			s.onFail(err)
		}
		s.mu.Lock()
		s.failed = err != nil
		s.ready = err == nil && s.filled == s.size
	}
	s.running = false
	if s.failed {
		s.reset()
	}
}

// stepDue reports whether the file is incomplete and the goal covers its next step. The caller
// holds mu.
func (s *walSpare) stepDue() bool {
	return s.filled < s.size && s.goal >= min(s.filled+zerosPerStep, s.size)
}

// fillStep writes the next zeros, creating the file if necessary. Only the last step syncs. The
// others just start the writeback, so that no append waits for them.
func (s *walSpare) fillStep() (err error) {
	if s.f == nil {
		s.f, err = allocateSegment(filepath.Join(s.dir, walSpareName), s.size)
		if err != nil {
			return err
		}
	}
	start := s.filled
	n := min(zerosPerStep, s.size-start)
	if err := writeZeros(s.f, start, n); err != nil {
		return err
	}
	s.filled += n
	if s.filled == s.size {
		return s.f.Sync()
	}
	err = osutil.StartWriteback(s.f, start, n)
	if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil // the last step's sync writes them
	}
	return err
}

// take renames the spare to path if it is ready, and reports whether it did. The caller syncs the
// directory. An incomplete spare is kept for a later segment.
func (s *walSpare) take(path string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed = false
	if !s.ready {
		return false
	}
	err := os.Rename(filepath.Join(s.dir, walSpareName), path)
	s.reset()
	return err == nil
}

// reset closes the file and removes it, unless take has renamed it. The caller holds mu, and no
// step may be running.
func (s *walSpare) reset() {
	if s.f != nil {
		s.f.Close()
		os.Remove(s.f.Name()) // if this fails, the next start removes it
	}
	s.f = nil
	s.filled = 0
	s.goal = 0
	s.ready = false
}

// discard waits for fill to return, and removes the spare.
func (s *walSpare) discard() {
	s.filler.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reset()
}

// allocateSegment creates a file and reserves size bytes for it. After an error it removes the file.
func allocateSegment(path string, size int64) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	err = osutil.Allocate(f, size)
	for err == unix.EINTR {
		err = osutil.Allocate(f, size)
	}
	if errors.Is(err, errors.ErrUnsupported) {
		return f, nil // writing the zeros will reveal a lack of space
	}
	if err != nil {
		f.Close()
		os.Remove(path)
		return nil, fmt.Errorf("make %s: %w", path, err)
	}
	return f, nil
}

// writeZeros writes n zeros in small pieces. Linux caches a large write as one unit, a folio, and
// each later append and sync within it would visit all of its blocks.
func writeZeros(f *os.File, at, n int64) error {
	zeros := make([]byte, zerosPerWrite)
	for end := at + n; at < end; at += zerosPerWrite {
		_, err := f.WriteAt(zeros[:min(zerosPerWrite, end-at)], at)
		if err != nil {
			return err
		}
	}
	return nil
}

// createZeroedSegment creates and syncs a file of size zeros. After an error it removes the file.
// The caller syncs the directory.
func createZeroedSegment(path string, size int64) error {
	f, err := allocateSegment(path, size)
	if err != nil {
		return err
	}
	writeErr := writeZeros(f, 0, size)
	syncErr := f.Sync()
	if err := errors.Join(writeErr, syncErr, f.Close()); err != nil {
		os.Remove(path)
		return fmt.Errorf("make %s: %w", path, err)
	}
	return nil
}
