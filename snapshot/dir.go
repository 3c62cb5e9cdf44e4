package snapshot

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// The files in a data directory. OpenStore removes the temporary ones that a crash has left.
const (
	fileName = "snapshot.db"
	lockName = "snapshot.lock"

	installName = "snapshot.new"  // temporary: the file of an install, or the first, empty file
	rebuildName = "snapshot.next" // temporary: the file of a rebuild
	runsName    = "snapshot.runs" // temporary: see runFile
)

const (
	lockWait  = time.Second // how long to wait for another process's lock
	lockRetry = 20 * time.Millisecond
)

// disk has the system calls that make a new file durable. Tests replace them, to check their order
// and to inject errors.
type disk struct {
	sync    func(path string, f syncer) error
	rename  func(from, to string) error
	syncDir func(dir string) error
}

// syncer is an *os.File or a *bolt.DB.
type syncer interface{ Sync() error }

var realDisk = disk{
	sync:    func(_ string, f syncer) error { return f.Sync() },
	rename:  os.Rename,
	syncDir: syncDir,
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}

// lockDir locks a data directory until the returned file is closed. bbolt's lock on snapshot.db is
// not enough, because it stays with the old file when a new one is renamed over it.
func lockDir(dir string) (*os.File, error) {
	path := filepath.Join(dir, lockName)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open data directory: %w", err)
	}
	deadline := time.Now().Add(lockWait)
	for {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return f, nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) {
			break // waiting would not help
		}
		if time.Now().After(deadline) {
			err = ErrLocked
			break
		}
		time.Sleep(lockRetry)
	}
	f.Close()
	return nil, fmt.Errorf("open %s: %w (lock %s): stop that process or use another data directory", filepath.Join(dir, fileName), err, path)
}

// renameIntoPlace renames the synced file tmp over dir's snapshot file, and syncs dir. If renamed
// is false, nothing has changed. If it is true and there is an error, the directory shows the new
// file, but a crash may bring back the old one. point is the prefix of the failpoints' names.
func renameIntoPlace(d disk, dir, tmp, point string) (renamed bool, err error) {
	if err := d.rename(tmp, filepath.Join(dir, fileName)); err != nil {
		return false, err
	}
	Failpoint(point + ".renamed")
	if err := d.syncDir(dir); err != nil {
		return true, fmt.Errorf("sync directory %s: %w", dir, err)
	}
	Failpoint(point + ".dirsynced")
	return true, nil
}

// removeIfExists removes a file, and returns nil if there was none.
func removeIfExists(path string) error {
	err := os.Remove(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// withoutPath returns the cause of an os.PathError, for a caller that names the file itself.
func withoutPath(err error) error {
	var pathErr *os.PathError
	if errors.As(err, &pathErr) {
		return pathErr.Err
	}
	return err
}

// isDiskFailure reports whether err is from a system call that failed for a reason other than a
// full disk or quota.
func isDiskFailure(err error) bool {
	var errno unix.Errno
	if !errors.As(err, &errno) {
		return false
	}
	return errno != unix.ENOSPC && errno != unix.EDQUOT
}
