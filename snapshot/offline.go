package snapshot

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	bolt "go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
)

// FileName is the name of the snapshot file in a data directory.
const FileName = fileName

// OpenOffline opens the snapshot of a stopped node for reading. It writes and creates nothing, not
// even the lock file. The caller closes the reader.
//
// If there is no snapshot, the error wraps os.ErrNotExist or ErrNoSnapshot. Other errors wrap
// ErrLocked, ErrDamaged or ErrVersion, or come from the operating system.
func OpenOffline(dir string) (*Reader, error) {
	s, err := openOffline(dir)
	if err != nil {
		return nil, err
	}
	r, err := s.openReader() // the reader has the only reference, so closing it closes the file
	if err != nil {
		return nil, fmt.Errorf("open snapshot: %w", err)
	}
	return r, nil
}

// ReadNote returns the note of a stopped node, which is empty if there is none. It writes nothing.
// Its errors are those of OpenOffline, except that the file need not hold a snapshot.
func ReadNote(dir string) ([]byte, error) {
	s, err := openOffline(dir)
	if err != nil {
		return nil, err
	}
	err = s.load()
	return s.Note(), errors.Join(err, s.cur.db.Close())
}

// openOffline returns a minimal read-only store. It holds neither the directory's lock nor a
// reference to its file, so the caller must close the file and not the store.
func openOffline(dir string) (*Store, error) {
	s := &Store{dir: dir, readers: map[*Reader]struct{}{}, readerIdle: defaultReaderIdle, readerLife: defaultReaderLife}
	if err := CheckBolt(s.Path()); err != nil {
		return nil, err
	}
	var db *bolt.DB
	err := catchCorruption(s.Path(), func() (err error) {
		db, err = bolt.Open(s.Path(), 0o600, &bolt.Options{ReadOnly: true, Timeout: lockWait})
		return err
	})
	if errors.Is(err, berrors.ErrTimeout) {
		err = ErrLocked
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", s.Path(), err)
	}
	s.cur = &file{db: db}
	return s, nil
}

// CopyFile copies a stopped node's snapshot file, including the local data, from one directory to
// another that has none. It syncs the copy but not its directory. An error may leave a partial copy.
func CopyFile(from, to string) error {
	src, err := os.Open(filepath.Join(from, fileName))
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := os.OpenFile(filepath.Join(to, fileName), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer dst.Close()
	_, err = io.Copy(dst, src)
	if err == nil {
		err = dst.Sync()
	}
	if err != nil {
		return fmt.Errorf("copy %s: %w", src.Name(), err)
	}
	return dst.Close()
}
