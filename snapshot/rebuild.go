package snapshot

import (
	"errors"
	"path/filepath"

	bolt "go.etcd.io/bbolt"
)

// rebuild writes the local snapshot m as a new file, by merging the current records with the runs.
// Like an install, it holds only a few thousand records in memory. A transaction would hold several
// KiB for each page that it changes, and many changes touch every page.
//
// The snapshot is durable if rebuild returns nil. An error before the rename removes the new file
// and leaves the current one as it was. Open readers keep the old file either way.
//
// The caller holds snapshotMu, so nothing else changes the records or replaces the file. writeMu is
// taken only for the last step, so that the local data can be saved meanwhile.
func (s *Store) rebuild(m *fileMeta, r *runFile) error {
	s.rebuildMu.Lock()
	defer s.rebuildMu.Unlock()
	if err := errors.Join(s.checkNotFailed(), s.checkNotStopping()); err != nil {
		return err
	}
	old, err := s.ref()
	if err != nil {
		return err
	}
	defer s.unref(old)
	path := filepath.Join(s.dir, rebuildName)
	b, err := s.newBuilder(path, "rebuild", m)
	if err != nil {
		return err
	}
	Failpoint("rebuild.begin")
	db, err := s.buildMerged(b, old, r)
	if err != nil {
		b.discard(nil)
		return err
	}

	s.writeMu.Lock()
	renamed, err := s.replaceFile("rebuild", path, db, m)
	s.writeMu.Unlock()
	s.stopAfterDiskError(err)
	if !renamed {
		b.discard(db)
	}
	return err
}

// buildMerged writes, syncs and opens the new file.
func (s *Store) buildMerged(b *builder, old *file, r *runFile) (*bolt.DB, error) {
	if err := s.writeMerged(b, old, r); err != nil {
		s.stopAfterDiskError(err)
		return nil, err
	}
	Failpoint("rebuild.built")
	if err := b.sync(); err != nil {
		s.stopAfterDiskError(err)
		return nil, err
	}
	return b.open()
}

// writeMerged writes the merge of old and the runs to b, and finishes b. It gives up with ErrClosed
// if the node is stopping.
func (s *Store) writeMerged(b *builder, old *file, r *runFile) error {
	tx, err := old.db.Begin(false)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	var merged *merge
	err = catchCorruption(s.Path(), func() error {
		oldMeta, err := readMeta(s.Path(), tx)
		if err != nil {
			return err
		}
		merged, err = newMerge(s.newWalk(tx), &oldMeta, r, b.meta.T)
		return err
	})
	if err != nil {
		return err
	}
	for n := 0; ; n++ {
		e, err := merged.next()
		if err != nil {
			return err
		}
		if n%recordsPerStep == 0 {
			if err := s.checkNotStopping(); err != nil {
				return err
			}
		}
		if e.name == nil {
			return b.finish()
		}
		if err := b.put(e.name, e.raw, e.crc); err != nil {
			return err
		}
	}
}
