package snapshot

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
)

// Write receives the next bytes of the leader's stream. The first call starts the install. The
// store's snapshot does not change before Close.
func (k *Sink) Write(p []byte) (int, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed || k.kind == kindLocal {
		return 0, fmt.Errorf("snapshot %s: write after Commit or Close", k.ID())
	}
	if k.kind == kindUndecided {
		if err := k.beginInstall(); err != nil {
			return 0, err
		}
	}
	return k.pipe.Write(p)
}

// beginInstall starts the goroutine that builds the new file from what Write sends through k.pipe.
// finishInstall or abortInstall must follow. The caller of all three holds k.mu.
func (k *Sink) beginInstall() error {
	if _, err := k.s.checkInstall(&k.meta.Meta); err != nil {
		return k.installError(err)
	}
	if err := k.s.registerInstall(k); err != nil {
		return k.installError(err)
	}
	k.kind = kindInstall
	r, w := io.Pipe()
	k.pipe = w
	k.built = make(chan error, 1)
	go func() {
		err := k.buildFromStream(r)
		r.CloseWithError(err) // a blocked or later Write returns err
		k.built <- err
	}()
	return nil
}

// checkInstall returns ErrStale if the snapshot m is older than the node's state, or conflicts with
// it. Otherwise it reports whether the store already has that snapshot.
func (s *Store) checkInstall(m *Meta) (alreadyStored bool, err error) {
	have, _ := s.Meta()
	older := m.Index < have.Index
	conflicting := m.Index == have.Index && m.Term != have.Term
	if older || conflicting {
		return false, fmt.Errorf("%w: the file has %s", ErrStale, have.id())
	}
	// The state machine may be ahead of the file, and must not move back either.
	if fn := s.options().Applied; fn != nil {
		applied := fn()
		if m.Index < applied {
			return false, fmt.Errorf("%w: index %d is applied", ErrStale, applied)
		}
	}
	return m.Index == have.Index, nil
}

// registerInstall records k as the running install, so that Store.Close can cancel it. There can be
// only one, because all use the same temporary file.
func (s *Store) registerInstall(k *Sink) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return fmt.Errorf("%s is %w", s.Path(), ErrClosed)
	}
	if s.installing != nil {
		return errors.New("another install is running")
	}
	s.installing = k
	return nil
}

func (s *Store) unregisterInstall(k *Sink) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.installing == k {
		s.installing = nil
	}
}

// buildFromStream verifies the stream and writes its records to the temporary file. It runs without
// k.mu, and owns k.builder and the header and tally in k.meta until k.built delivers its result.
func (k *Sink) buildFromStream(r io.Reader) error {
	b, err := k.s.newBuilder(k.installPath(), "install", &k.meta)
	if err != nil {
		return err
	}
	k.builder = b
	Failpoint("install.begin")
	onHeader := func(h Header) error {
		if h.Last > k.meta.Index { // a snapshot cannot include an entry after its own index
			return fmt.Errorf("its last batch has index %d", h.Last)
		}
		k.meta.Header = h
		return nil
	}
	var value []byte
	onRecord := func(rec Record) error {
		if err := checkRecord(rec.Name, rec.State); err != nil {
			return err
		}
		var crc uint32
		value, crc = appendValue(value[:0], rec.Name, rec.State, rec.Expiry)
		return b.put(rec.Name, value, crc)
	}
	if _, err := ReadStream(r, onHeader, onRecord); err != nil {
		return err
	}
	return b.finish()
}

// finishInstall completes the new file, puts it in place and calls Options.OnInstall. If it returns
// nil, the store has the snapshot. It never leaves the temporary file behind.
func (k *Sink) finishInstall() error {
	defer k.s.unregisterInstall(k)
	if err := k.completeFile(); err != nil {
		k.discard()
		return k.installError(err)
	}
	k.s.snapshotMu.Lock() // waits for a local snapshot that is between Commit and Release
	defer k.s.snapshotMu.Unlock()
	replaced, err := k.replaceIfNewer()
	if err != nil {
		return k.installError(err)
	}
	if !replaced {
		return nil // the store already has this snapshot
	}
	if onInstall := k.s.options().OnInstall; onInstall != nil {
		err = onInstall(k.meta.Index, k.meta.Term)
	}
	Failpoint("install.hooked")
	if err != nil {
		return k.installError(err)
	}
	return nil
}

// completeFile ends the stream, waits for the new file, syncs it and opens it as k.db. It holds none
// of the store's locks, so other writes continue during the sync.
func (k *Sink) completeFile() error {
	k.pipe.Close()
	err := <-k.built
	if err != nil {
		return err
	}
	Failpoint("install.built")
	if err := k.builder.sync(); err != nil {
		return err
	}
	k.db, err = k.builder.open()
	return err
}

// replaceIfNewer makes the new file the store's file, or else discards it. The results are those of
// Store.replaceFile. The caller holds snapshotMu.
func (k *Sink) replaceIfNewer() (replaced bool, err error) {
	s := k.s
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	defer k.discard()
	// Check again, because the node may have advanced while it received the stream.
	alreadyStored, err := s.checkInstall(&k.meta.Meta)
	if err != nil {
		return false, err
	}
	if alreadyStored {
		return false, nil
	}
	if err := s.checkNotFailed(); err != nil {
		return false, err
	}
	replaced, err = s.replaceFile("install", k.installPath(), k.db, &k.meta)
	if replaced {
		k.builder = nil // the store owns the file now, so discard must leave it alone
	}
	return replaced, err
}

// abortInstall stops the building goroutine, waits for it and removes the temporary file.
func (k *Sink) abortInstall(why error) {
	k.pipe.CloseWithError(why)
	<-k.built
	k.discard()
	k.s.unregisterInstall(k)
}

// discard closes and removes the temporary file, if the sink still has one.
func (k *Sink) discard() {
	if k.builder != nil {
		k.builder.discard(k.db)
		k.builder = nil
	}
}

func (k *Sink) installPath() string { return filepath.Join(k.s.dir, installName) }

func (k *Sink) installError(err error) error {
	return fmt.Errorf("install snapshot %s: %w", k.ID(), err)
}
