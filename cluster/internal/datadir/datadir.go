// Package datadir holds what every user of a node's data directory needs: the lock,
// the Raft ID, atomic writes of small files, and the errors that classify a file as
// newer or untrusted. cluster/FORMAT.md describes the files.
package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// JoiningFile exists from a node's request to join until its promotion to voter.
const JoiningFile = "joining"

// WriteFile puts a small file in place so that it is there whole or not at all.
func WriteFile(path string, b []byte) error {
	tmp := path + ".tmp"
	if err := writeSynced(tmp, b); err != nil {
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

func writeSynced(path string, b []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Sync(), f.Close())
}

// SyncDir makes the names in dir durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Exists says that there is something under a name.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// MissingOrEmpty says that a file is not there or holds nothing.
func MissingOrEmpty(path string) bool {
	fi, err := os.Stat(path)
	return err == nil && fi.Size() == 0 && !fi.IsDir() || errors.Is(err, os.ErrNotExist)
}
