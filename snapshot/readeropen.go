package snapshot

import (
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// Open implements raft.SnapshotStore. It returns a [Reader] for the snapshot id, which must be the
// current one. It first reads and verifies the whole file, so that the stream's size is exact and no
// part of a corrupt file is sent.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	r, err := s.openReader()
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot %s: %w", id, err)
	}
	if r.meta.id() != id {
		r.Close()
		return nil, nil, fmt.Errorf("open snapshot %s: %w: the file has %s", id, ErrNoSnapshot, r.meta.id())
	}
	m := r.Meta()
	return m.raft(r.size), r, nil
}

// openReader verifies the current snapshot and returns a reader for it, which the caller closes.
func (s *Store) openReader() (*Reader, error) {
	f, err := s.ref()
	if err != nil {
		return nil, err
	}
	now := time.Now()
	r := &Reader{s: s, f: f, opened: now, used: now, enc: encoder{version: s.writeVersion()}}
	if err := r.begin(); err != nil {
		r.abort(err)
		return nil, err
	}
	if err := s.registerReader(r); err != nil {
		r.abort(ErrClosed)
		return nil, err
	}
	r.mu.Lock()
	r.timer = time.AfterFunc(s.readerIdle, r.checkExpiry)
	r.mu.Unlock()
	return r, nil
}

// registerReader records r, so that Store.Close can abort it. It fails if the store is closed.
func (s *Store) registerReader(r *Reader) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return fmt.Errorf("%s is %w", s.Path(), ErrClosed)
	}
	s.readers[r] = struct{}{}
	return nil
}

// begin starts the read transaction, verifies the file and moves to the first record.
func (r *Reader) begin() (err error) {
	r.tx, err = r.f.db.Begin(false)
	if err != nil {
		return err
	}
	return catchCorruption(r.s.Path(), func() error {
		// Do not use the store's copy of the metadata: a concurrent commit could make it differ from
		// what the transaction sees.
		r.meta, err = readMeta(r.s.Path(), r.tx)
		if err != nil {
			return err
		}
		if r.meta.Index == 0 {
			return fmt.Errorf("%w in %s", ErrNoSnapshot, r.s.Path())
		}
		if err := r.verifyAndMeasure(); err != nil {
			return err
		}
		r.walk = r.s.newWalk(r.tx)
		return nil
	})
}

// verifyAndMeasure verifies every record and the tally, and sets r.size.
func (r *Reader) verifyAndMeasure() error {
	r.size = headSize + trailerSize
	var seen tally
	c := r.tx.Bucket(bucketRecords).Cursor()
	for name, raw := c.First(); name != nil; name, raw = c.Next() {
		v, ok := decodeValue(name, raw)
		if !ok {
			return damagedRecord(r.s.Path(), name)
		}
		seen.add(v.crc)
		if seen.records%recordsPerStep == 0 {
			r.s.progress()
		}
		if v.expiry > r.meta.T { // the stream has only live records
			r.size += v.streamSize(name)
		}
	}
	return seen.check(r.s.Path(), &r.meta)
}

// Close releases the reader's transaction and file. It may be called more than once.
func (r *Reader) Close() error {
	r.abort(ErrClosed)
	return nil
}

// finish releases the reader after its last record or an error, and returns err. Later reads return
// err too, or io.EOF if it is nil. The caller holds r.mu.
func (r *Reader) finish(err error) error {
	r.err = err
	if err == nil {
		r.err = io.EOF
	}
	r.release()
	return err
}

// abort waits for a read in progress, and releases the reader. Later reads fail with why, unless the
// reader had already ended.
func (r *Reader) abort(why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		r.err = fmt.Errorf("read snapshot %s: %w", r.meta.id(), why)
	}
	r.release()
}

// release ends the transaction, drops the reference to the file and unregisters the reader. The
// caller holds r.mu.
func (r *Reader) release() {
	if r.f == nil {
		return // already released
	}
	if r.timer != nil {
		r.timer.Stop()
	}
	if r.tx != nil {
		_ = r.tx.Rollback()
	}
	_ = r.s.unref(r.f)
	r.s.mu.Lock()
	delete(r.s.readers, r)
	r.s.mu.Unlock()
	r.f = nil
	r.tx = nil
	r.walk = walk{}
	r.out = nil
}

// checkExpiry runs when the timer fires. It aborts a reader that has been idle or open for too long,
// and otherwise sets the timer for the nearer of those two deadlines.
func (r *Reader) checkExpiry() {
	r.mu.Lock()
	now := time.Now()
	left := min(r.s.readerIdle-now.Sub(r.used), r.s.readerLife-now.Sub(r.opened))
	if r.err == nil && left > 0 {
		r.timer.Reset(left)
	}
	r.mu.Unlock()
	if left <= 0 {
		r.abort(ErrExpired)
	}
}
