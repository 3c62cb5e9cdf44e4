package logstore

import "fmt"

// logEnds are the indexes of the first and the last entry. Both are 0 if the log is empty.
//
// Store caches them because a read in bbolt can wait for a write that is stuck on the disk. Status
// reports and periodic tasks must not wait for that. Neither must the peer port, where one blocked
// request would hold up those behind it.
type logEnds struct{ first, last uint64 }

// FirstIndex implements raft.LogStore. It does not wait for the disk.
func (s *Store) FirstIndex() (uint64, error) {
	e, err := s.cachedEnds()
	return e.first, err
}

// LastIndex implements raft.LogStore. It does not wait for the disk.
func (s *Store) LastIndex() (uint64, error) {
	e, err := s.cachedEnds()
	return e.last, err
}

// cachedEnds returns the ends of the log, or the failure that stopped the store.
func (s *Store) cachedEnds() (logEnds, error) {
	if err := s.disk.Failed(); err != nil {
		return logEnds{}, err
	}
	if e := s.ends.Load(); e != nil {
		return *e, nil
	}
	return s.refreshEnds()
}

// refreshEnds reads the ends from the backend and caches them. It must be called after every change
// to the log. An error stops the store.
func (s *Store) refreshEnds() (logEnds, error) {
	s.refreshMu.Lock() // an older reading must not replace a newer one
	defer s.refreshMu.Unlock()
	first, last, err := logBounds(s.Backend)
	if err != nil {
		return logEnds{}, s.disk.fail(fmt.Errorf("read log %s: %w", s.Path, err))
	}
	e := logEnds{first, last}
	s.ends.Store(&e)
	return e, nil
}
