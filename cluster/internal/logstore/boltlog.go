package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"limitd/cluster/internal/datadir"
	"limitd/internal/base/boltfile"
	"limitd/snapshot"
)

// BoltName is the file of the bolt log store.
const BoltName = "raft.db"

// The buckets of raft-boltdb, which format 2 has too.
var bucketLogs, bucketStable = []byte("logs"), []byte("conf")

// boltLog is raft.db, or the meta.db of a WAL. It stays read-only until the first write,
// which also upgrades a file of format 2, so a node that refuses to start changes nothing.
type boltLog struct {
	path string

	mu      sync.RWMutex // against replacing file
	file    source
	writer  *boltStore // the same as file, from the first write on
	refusal error      // why there will be no writer
}

// createBoltFile creates an empty store. It is built beside path, so it is complete
// once it has its name.
func createBoltFile(path string) error {
	b, err := newBoltStore(path + ".new")
	if err == nil {
		err = b.Close()
	}
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err == nil {
		err = datadir.SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return fmt.Errorf("create raft log %s: %w", path, err)
	}
	return nil
}

// openLogFile opens and verifies the file at path.
func openLogFile(path string, readOnly bool) (*boltLog, error) {
	file, err := readBolt(path)
	if err != nil {
		return nil, Corrupt(path, err)
	}
	b := &boltLog{path: path, file: file}
	if readOnly {
		b.refusal = errors.New("the log is open read-only")
	}
	return b, nil
}

// readBolt opens and verifies a file of either format for reading.
func readBolt(path string) (file source, err error) {
	info, err := boltfile.Check(path)
	if err != nil {
		return nil, err
	}
	defer func() {
		if r := recover(); r != nil { // bbolt panics on some corrupt files
			err = fmt.Errorf("bbolt: %v", r)
		}
		if err != nil && file != nil {
			file, err = nil, errors.Join(err, file.Close())
		}
	}()
	db, err := bbolt.Open(path, 0o600, boltOptions(true))
	if err != nil {
		return nil, err
	}
	legacy := legacyBolt{db}
	file = legacy
	var sealed []byte
	err = db.View(func(tx *bbolt.Tx) error {
		if tx.Bucket(bucketLogs) == nil || tx.Bucket(bucketStable) == nil {
			return errors.New("a bucket is missing")
		}
		sealed = bytes.Clone(tx.Bucket(bucketStable).Get(tallyKey))
		return nil
	})
	if err != nil {
		return file, err
	}
	if stored, err := openValue(tallyKey, sealed); err == nil {
		return file, legacy.verify(stored)
	}
	b := &boltStore{}
	if err := db.Close(); err != nil {
		return nil, err
	}
	if err := b.open(path, true); err != nil {
		return nil, err
	}
	file = b
	return file, b.load(info)
}

// writable returns the store, reopening it for writing the first time.
func (b *boltLog) writable() (*boltStore, error) {
	b.mu.RLock()
	w := b.writer
	b.mu.RUnlock()
	if w != nil {
		return w, nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.writer == nil && b.refusal == nil {
		b.writer, b.refusal = b.reopen()
	}
	return b.writer, b.refusal
}

func (b *boltLog) reopen() (*boltStore, error) {
	if _, old := b.file.(legacyBolt); old {
		if err := b.upgrade(); err != nil {
			return nil, fmt.Errorf("upgrade %s to format %d: %w", b.path, boltVersion, err)
		}
	}
	w := b.file.(*boltStore)
	// Always sync: an earlier process may have died right after its rename.
	if err := errors.Join(datadir.SyncDir(filepath.Dir(b.path)), w.Close()); err != nil {
		return nil, err
	}
	if err := w.open(b.path, false); err != nil {
		return nil, err
	}
	snapshot.Failpoint("bolt.opened")
	return w, nil
}

// upgrade builds a copy in the current format, verifies it and renames it over the old
// file. Until the rename, the previous release can still use the directory.
func (b *boltLog) upgrade() error {
	next := b.path + ".new"
	defer os.Remove(next)
	w, err := newBoltStore(next)
	if err != nil {
		return err
	}
	snapshot.Failpoint("upgrade.created")
	if err := errors.Join(copyAll(w, b.file, b.path), w.Close()); err != nil {
		return err
	}
	snapshot.Failpoint("upgrade.copied")
	file, err := readBolt(next)
	if err != nil {
		return fmt.Errorf("verify the copy: %v", err) // not wrapped: the node's own log is intact
	}
	if err = verifyCopy(file, b.file); err == nil {
		err = os.Rename(next, b.path)
	}
	if err != nil {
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
	b.refusal = os.ErrClosed
	return b.file.Close()
}
