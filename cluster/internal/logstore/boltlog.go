package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/snapshot"
)

// boltLog is the Backend on one bbolt file: raft.db, or the meta.db of a WAL. The file stays
// read-only until the first write, so a node that refuses to start changes nothing. That write also
// upgrades a file of format 2.
type boltLog struct {
	path string

	mu       sync.RWMutex  // guards the fields below; reads hold it so that file stays open
	file     backendReader // a legacyBolt or a *boltStore
	writer   *boltStore    // nil until the first write, then the same as file
	writeErr error         // why writer cannot be opened: read-only, closed, or an earlier attempt failed
}

// writable returns the store, reopening it for writing on the first call. If that fails, it is not
// tried again.
func (b *boltLog) writable() (*boltStore, error) {
	b.mu.RLock()
	w := b.writer
	b.mu.RUnlock()
	if w != nil {
		return w, nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.writer == nil && b.writeErr == nil {
		b.writer, b.writeErr = b.reopenForWriting()
	}
	return b.writer, b.writeErr
}

// reopenForWriting upgrades the file if necessary, and replaces its read-only handle with a writable
// one. After an error the file may be closed. The caller holds mu.
func (b *boltLog) reopenForWriting() (*boltStore, error) {
	if _, legacy := b.file.(legacyBolt); legacy {
		if err := b.upgrade(); err != nil {
			return nil, fmt.Errorf("upgrade %s to format %d: %w", b.path, boltVersion, err)
		}
	}
	w := b.file.(*boltStore)
	// The file's name must be durable before anything is written to it. Sync even without an
	// upgrade: an earlier process may have died right after its rename.
	syncErr := datadir.SyncDir(filepath.Dir(b.path))
	if err := errors.Join(syncErr, w.Close()); err != nil {
		return nil, err
	}
	if err := w.open(b.path, false); err != nil {
		return nil, err
	}
	snapshot.Failpoint("bolt.opened")
	return w, nil
}

// upgrade builds a copy in the current format, verifies it and renames it over the old file. Until
// the rename, a release that reads only format 2 can still use the directory. The caller holds mu,
// and syncs the directory afterwards.
func (b *boltLog) upgrade() error {
	tmp := b.path + ".new"
	defer os.Remove(tmp)
	w, err := newBoltStore(tmp)
	if err != nil {
		return err
	}
	snapshot.Failpoint("upgrade.created")
	copyErr := copyAll(w, b.file, b.path)
	if err := errors.Join(copyErr, w.Close()); err != nil {
		return err
	}
	snapshot.Failpoint("upgrade.copied")
	file, err := openBoltReader(tmp)
	if err != nil {
		// Not wrapped, so that no caller concludes that the node's own log is corrupt.
		return fmt.Errorf("verify the copy: %v", err)
	}
	if err := verifyCopy(file, b.file); err != nil {
		return errors.Join(err, file.Close())
	}
	if err := os.Rename(tmp, b.path); err != nil {
		return errors.Join(err, file.Close())
	}
	snapshot.Failpoint("upgrade.renamed")
	old := b.file
	b.file = file
	return old.Close()
}

func (b *boltLog) StoreLogs(logs []*raft.Log) error {
	w, err := b.writable()
	if err != nil {
		return err
	}
	return w.StoreLogs(logs)
}

func (b *boltLog) DeleteRange(lo, hi uint64) error {
	w, err := b.writable()
	if err != nil {
		return err
	}
	return w.DeleteRange(lo, hi)
}

func (b *boltLog) SetValues(values Values) error {
	w, err := b.writable()
	if err != nil {
		return err
	}
	return w.SetValues(values)
}

func (b *boltLog) FirstIndex() (uint64, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.file.FirstIndex()
}

func (b *boltLog) LastIndex() (uint64, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.file.LastIndex()
}

func (b *boltLog) GetLog(index uint64, l *raft.Log) error {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.file.GetLog(index, l)
}

func (b *boltLog) Values() (Values, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.file.Values()
}

func (b *boltLog) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.writeErr = os.ErrClosed
	return b.file.Close()
}
