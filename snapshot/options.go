package snapshot

import "fmt"

// Options configure a store. All fields are optional.
//
// The store may hold its locks while it calls these functions. They may call only those of its
// methods that report its state, such as Meta. OnInstall may also call SaveReceipt, SaveLocal and Open.
type Options struct {
	// Applied returns the highest index that the state machine has applied or is about to apply. An
	// install with a lower index is refused.
	Applied func() uint64
	// OnInstall is called once an installed file is durably in place and Meta describes it, before
	// Raft learns of it. If it returns an error, the install fails with it, but the new file stays.
	OnInstall func(index, term uint64) error
	// Receipt returns the newest receipt, which is written with every local or installed snapshot.
	// If it returns false, the stored one is kept.
	Receipt func() (Receipt, bool)
	// Note returns opaque data about the node's other files, which is written whenever a receipt
	// would be. If it is empty, the stored note is kept.
	Note func() []byte
	// Writes returns the version in which to write streams and metadata, from 1 to Reads. The default
	// is 1.
	Writes func() uint8
	// Progress is called after each step of an install, a rebuild or a reader. A step is at most a few
	// thousand records or a few MiB, so with a healthy disk the calls are frequent however large the
	// snapshot is. Progress may sleep briefly to pace the work.
	Progress func()
	// Stopping reports whether the node is shutting down. A rebuild in progress is then abandoned.
	Stopping func() bool
	// MaxFileSize is the address space to map for the file, in bytes. The default is 64 GiB. A file
	// that outgrows it still works, but a snapshot may then wait for a reader.
	MaxFileSize int64
}

// recordsPerStep is how many records a long loop handles between calls of Progress or Stopping.
const recordsPerStep = 1024

// SetOptions replaces the options, except MaxFileSize. It exists because the state machine and the
// node are created after their store. Call it before Raft starts.
func (s *Store) SetOptions(o Options) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.opts = o
}

func (s *Store) options() Options {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.opts
}

// progress calls Options.Progress, which may sleep.
func (s *Store) progress() {
	if fn := s.options().Progress; fn != nil {
		fn()
	}
}

// checkNotStopping returns ErrClosed if the store is closed or the node is shutting down.
// Long-running work calls it at intervals and gives up on an error.
func (s *Store) checkNotStopping() error {
	s.mu.Lock()
	stop := s.closed
	stopping := s.opts.Stopping
	s.mu.Unlock()
	if !stop && stopping != nil {
		stop = stopping()
	}
	if stop {
		return fmt.Errorf("%s is %w", s.Path(), ErrClosed)
	}
	return nil
}
