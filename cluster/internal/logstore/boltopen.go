package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"

	"limitd/cluster/internal/datadir"
	"limitd/internal/base/boltfile"
)

// BoltName is the file of the bolt log store.
const BoltName = "raft.db"

// The buckets of raft-boltdb. Format 2 uses the same names.
var (
	bucketLogs   = []byte("logs")
	bucketStable = []byte("conf")
)

// createBoltFile durably creates an empty store at path. It builds the file under another name and
// renames it, so a crash never leaves a partial file at path.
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

// openBoltLog opens and verifies the file at path. With readOnly, every write will fail.
func openBoltLog(path string, readOnly bool) (*boltLog, error) {
	file, err := openBoltReader(path)
	if err != nil {
		return nil, Corrupt(path, err)
	}
	b := &boltLog{path: path, file: file}
	if readOnly {
		b.writeErr = errors.New("the log is open read-only")
	}
	return b, nil
}

// openBoltReader opens a file read-only and verifies its pages and its tally. It returns a
// legacyBolt for format 2, and otherwise a *boltStore. After an error the file is closed.
func openBoltReader(path string) (file backendReader, err error) {
	info, err := boltfile.Check(path)
	if err != nil {
		return nil, err
	}
	// From here on, file is whichever handle must be closed after an error or a panic.
	defer func() {
		if r := recover(); r != nil { // bbolt panics on some corrupt files
			err = fmt.Errorf("bbolt: %v", r)
		}
		if err != nil && file != nil {
			err = errors.Join(err, file.Close())
			file = nil
		}
	}()
	db, err := bbolt.Open(path, 0o600, boltOptions(true))
	if err != nil {
		return nil, err
	}
	legacy := legacyBolt{db}
	file = legacy
	raw, err := readRawTally(db)
	if err != nil {
		return file, err
	}
	legacyTally, err := decodeLegacyValue(tallyKey, raw)
	if err == nil {
		return file, legacy.verify(legacyTally)
	}

	// The tally is not of format 2. If it is corrupt or too new, load reports that.
	if err := db.Close(); err != nil {
		return nil, err
	}
	b := &boltStore{}
	if err := b.open(path, true); err != nil {
		return nil, err
	}
	file = b
	return file, b.load(info)
}

// readRawTally checks that both buckets exist, and returns a copy of the bytes under tallyKey.
func readRawTally(db *bbolt.DB) (raw []byte, err error) {
	err = db.View(func(tx *bbolt.Tx) error {
		if tx.Bucket(bucketLogs) == nil || tx.Bucket(bucketStable) == nil {
			return errors.New("a bucket is missing")
		}
		raw = bytes.Clone(tx.Bucket(bucketStable).Get(tallyKey))
		return nil
	})
	return raw, err
}
