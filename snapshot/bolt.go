package snapshot

import (
	"errors"
	"fmt"
	"os"

	bolt "go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"limitd/internal/base/osutil"
)

// The buckets and keys of the snapshot file.
var (
	bucketRecords = []byte("records") // name -> value
	bucketMeta    = []byte("meta")    // keyMeta -> fileMeta
	bucketLocal   = []byte("local")   // keyReceipt -> Receipt, keyNote -> the note
	keyMeta       = []byte("meta")
	keyReceipt    = []byte("receipt")
	keyNote       = []byte("note")
)

// defaultMmap is the default of Options.MaxFileSize.
const defaultMmap = 64 << 30

// openBolt opens or creates a bbolt file for writing. A file that this process has not just built
// must pass CheckBolt first. mmap is the address space to reserve, or 0 for the default. If the file
// outgrows it, writers wait for readers.
func openBolt(path string, mmap int64) (db *bolt.DB, err error) {
	if mmap == 0 {
		mmap = defaultMmap
	}
	err = catchCorruption(path, func() error {
		db, err = bolt.Open(path, 0o600, &bolt.Options{
			Timeout:         lockWait,
			FreelistType:    bolt.FreelistMapType,
			NoFreelistSync:  true,
			InitialMmapSize: osutil.MapSize(mmap),
		})
		return err
	})
	switch {
	case errors.Is(err, berrors.ErrTimeout):
		return nil, fmt.Errorf("open %s: %w: stop that process or use another data directory", path, ErrLocked)
	case errors.Is(err, ErrDamaged):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return db, nil
}

// createBolt creates a file that has the buckets but no snapshot, replacing any file at path. Its
// transactions are not synced until makeDurable.
func createBolt(path string, mmap int64) (*bolt.DB, error) {
	if err := removeIfExists(path); err != nil {
		return nil, fmt.Errorf("create %s: %w", path, err)
	}
	db, err := openBolt(path, mmap)
	if err != nil {
		return nil, err
	}
	setSyncing(db, false)
	_, err = update(path, db, func(tx *bolt.Tx) error {
		for _, name := range [][]byte{bucketRecords, bucketMeta, bucketLocal} {
			if _, err := tx.CreateBucket(name); err != nil {
				return err
			}
		}
		return tx.Bucket(bucketMeta).Put(keyMeta, appendMeta(nil, fileMeta{}))
	})
	if err != nil {
		discard(db, path)
		return nil, fmt.Errorf("create %s: %w", path, err)
	}
	return db, nil
}

// setSyncing sets whether db syncs its transactions. Only a temporary file may go without.
func setSyncing(db *bolt.DB, on bool) {
	db.NoSync = !on
	db.NoGrowSync = !on
}

// makeDurable syncs a temporary file, and turns on syncing for its later transactions.
func makeDurable(d disk, db *bolt.DB) error {
	if err := d.sync(db.Path(), db); err != nil {
		return fmt.Errorf("sync %s: %w", db.Path(), err)
	}
	setSyncing(db, true)
	return nil
}

// discard closes and removes a temporary file.
func discard(db *bolt.DB, path string) {
	_ = db.Close()
	_ = os.Remove(path)
}

// update runs fn in a write transaction of db, the file at path, and commits it.
//
// After an error, usable is true if the file is certainly unchanged, for example because the disk
// was full. It is false if the commit may have reached the disk, or if the disk has failed.
//
// Unlike bolt.DB.Update, it survives bbolt's panic on a corrupt page. It leaves no lock held, and
// avoids the scan of the whole file that bbolt would start in another goroutine.
func update(path string, db *bolt.DB, fn func(*bolt.Tx) error) (usable bool, err error) {
	tx, err := db.Begin(true)
	if err != nil {
		return true, err
	}
	id := tx.ID()
	err = catchCorruption(path, func() error {
		defer tx.Rollback() // does nothing after Commit
		if err := fn(tx); err != nil {
			return err
		}
		return tx.Commit()
	})
	if err == nil {
		return true, nil
	}
	// bbolt's error has the name that the file was opened under, which may be a temporary one.
	err = fmt.Errorf("write %s: %w", path, withoutPath(err))

	// A commit takes effect with its meta page. A new reader shows whether that was written.
	reader, beginErr := db.Begin(false)
	if beginErr != nil {
		return false, err
	}
	unchanged := reader.ID() < id
	usable = unchanged && !isDiskFailure(err)
	return usable, errors.Join(err, reader.Rollback())
}

// readMeta returns the verified metadata. If it succeeds, all three buckets exist.
func readMeta(path string, tx *bolt.Tx) (fileMeta, error) {
	for _, name := range [][]byte{bucketRecords, bucketMeta, bucketLocal} {
		if tx.Bucket(name) == nil {
			return fileMeta{}, damaged(path, "bucket %q is missing", name)
		}
	}
	return decodeMeta(path, tx.Bucket(bucketMeta).Get(keyMeta))
}

// putMetaAndLocal writes everything in the file except the records.
func putMetaAndLocal(tx *bolt.Tx, m fileMeta, l local) error {
	if err := tx.Bucket(bucketMeta).Put(keyMeta, appendMeta(nil, m)); err != nil {
		return err
	}
	return putLocal(tx, l)
}
