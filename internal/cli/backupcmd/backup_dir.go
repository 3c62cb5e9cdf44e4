package backupcmd

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"limitd/internal/base/osutil"
	"limitd/snapshot"
)

// backupName matches the files of `limitd backup`. The serial number orders them, because a clock can go back.
var backupName = regexp.MustCompile(`^limitd-([0-9a-f]{8})-(\d{6,15})-\d{8}T\d{6}Z\.snapshot$`)

// backupDir is a directory of scheduled backups, which one process uses at a time.
type backupDir struct {
	path string
	lock *os.File
}

type backupFile struct {
	path, cluster string
	serial        int64
	header        snapshot.Header // only of a file that was just added
}

func lockBackupDir(path string) (*backupDir, error) {
	name := filepath.Join(path, ".limitd-backup.lock")
	lock, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644) // NFS locks only what is open for writing
	if errors.Is(err, os.ErrPermission) {
		// A run by root may have created it.
		if readable, failed := os.Open(name); failed == nil {
			lock, err = readable, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("cannot write to %s: %w", path, osutil.Cause(err))
	}
	_ = lock.Chmod(0o644) // whatever the umask; only its owner can
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		lock.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			err = errors.New("another backup is running")
		}
		return nil, fmt.Errorf("cannot lock %s: %w", path, err)
	}
	return &backupDir{path, lock}, nil
}

func (d *backupDir) close() { d.lock.Close() }

// list returns a cluster's backups, oldest first.
func (d *backupDir) list(cluster string) (files []backupFile, err error) {
	entries, err := os.ReadDir(d.path)
	for _, e := range entries {
		if m := backupName.FindStringSubmatch(e.Name()); m != nil && m[1] == cluster && e.Type().IsRegular() {
			serial, _ := strconv.ParseInt(m[2], 10, 64)
			files = append(files, backupFile{path: filepath.Join(d.path, e.Name()), cluster: cluster, serial: serial})
		}
	}
	slices.SortFunc(files, func(a, b backupFile) int { return cmp.Compare(a.serial, b.serial) })
	return files, err
}

// add gives a backup its name only once it is on disk and has been read back.
func (d *backupDir) add(write func(io.Writer) error) (backupFile, error) {
	partial := filepath.Join(d.path, ".limitd-backup.partial")
	os.Remove(partial) // of a run that was killed
	f, err := os.OpenFile(partial, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return backupFile{}, err
	}
	defer os.Remove(partial)
	defer f.Close()
	if err := write(f); err != nil {
		return backupFile{}, err
	}
	if err := f.Sync(); err != nil {
		return backupFile{}, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return backupFile{}, err
	}
	info, err := snapshot.Inspect(f)
	if err != nil {
		return backupFile{}, fmt.Errorf("%s: %w", partial, err)
	}
	return d.publish(partial, info.Header)
}

// publish makes a complete file the newest backup of a cluster.
func (d *backupDir) publish(partial string, header snapshot.Header) (backupFile, error) {
	cluster := hex.EncodeToString(header.ClusterID[:4])
	file := backupFile{cluster: cluster, serial: 1, header: header}
	older, err := d.list(cluster)
	if err != nil {
		return file, err
	}
	if len(older) > 0 {
		file.serial = older[len(older)-1].serial + 1
	}
	file.path = filepath.Join(d.path, fmt.Sprintf("limitd-%s-%06d-%s.snapshot", cluster, file.serial, time.Now().UTC().Format("20060102T150405Z")))
	if err := os.Rename(partial, file.path); err != nil {
		return file, err
	}
	return file, syncDir(d.path)
}

// prune removes all but the newest backups of a cluster.
func (d *backupDir) prune(cluster string, keep int) error {
	files, err := d.list(cluster)
	if err != nil {
		return err
	}
	for _, old := range files[:max(0, len(files)-keep)] {
		if failed := os.Remove(old.path); failed != nil {
			err = errors.Join(err, fmt.Errorf("the backup was made, but an old one remains: %w", failed))
		}
	}
	return err
}
