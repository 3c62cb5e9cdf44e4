package snapshot

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"

	"limitd/internal/base/boltfile"
)

// Errors that callers test for with errors.Is. They are wrapped with the name of the file or the ID
// of the snapshot.
var (
	ErrDamaged    = boltfile.ErrCorrupt                          // a file or stream is corrupt
	ErrVersion    = boltfile.ErrVersion                          // not corrupt, but from another release of limitd
	ErrLocked     = errors.New("locked by another process")      // stop that process or use another data directory
	ErrSuperseded = errors.New("superseded by a newer snapshot") // from Commit: the file has a higher index
	ErrStale      = errors.New("older than this node's state")   // an install was refused, and changed nothing
	ErrNoSnapshot = errors.New("no such snapshot")               // from Open, OpenOffline and SaveTo
	ErrClosed     = errors.New("closed")                         // the store or reader was closed
	ErrExpired    = errors.New("snapshot reader expired")        // a reader was idle or open for too long
)

// CheckBolt verifies the page structure of the bbolt file at path, which nobody may be writing.
// Call it before bolt.Open, which panics on malformed pages. Errors wrap [ErrDamaged] or
// [ErrVersion], or come from the operating system.
func CheckBolt(path string) error {
	_, err := boltfile.Check(path)
	return err
}

// damaged returns an error that wraps ErrDamaged and names path.
func damaged(path, format string, args ...any) error {
	return fmt.Errorf("%s is %w: %s", path, ErrDamaged, fmt.Sprintf(format, args...))
}

// damagedRecord returns the error for a record that does not match its checksum.
func damagedRecord(path string, name []byte) error {
	return damaged(path, "checksum mismatch in %s", describe(name))
}

// catchCorruption runs fn and turns a panic into ErrDamaged. Code that reads the mapped file needs
// it, because bbolt panics on a malformed page, and a page that the disk cannot read causes a memory
// fault. Either would otherwise end the process.
func catchCorruption(path string, fn func() error) (err error) {
	previous := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(previous)
	defer func() {
		if p := recover(); p != nil {
			err = damaged(path, "%v", p)
		}
	}()
	return fn()
}

// SetAside durably renames the snapshot file in dir to snapshot.db.damaged-<n>, with the lowest
// unused n, and returns the new path. Use it after ErrDamaged, if the log alone can rebuild the
// state. No store may be open on dir.
func SetAside(dir string) (string, error) {
	lock, err := lockDir(dir)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	path := filepath.Join(dir, fileName)
	for n := 1; ; n++ {
		aside := fmt.Sprintf("%s.damaged-%d", path, n)
		_, err := os.Lstat(aside)
		if err == nil {
			continue // the name is taken
		}
		if !errors.Is(err, os.ErrNotExist) {
			return "", fmt.Errorf("set aside %s: %w", path, err)
		}
		if err := os.Rename(path, aside); err != nil {
			return "", fmt.Errorf("set aside %s: %w", path, err)
		}
		return aside, syncDir(dir)
	}
}
