package recovery

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"limitd/cluster/internal/datadir"
)

const (
	discardFile   = "discard"
	discardHeader = "limitd-discard 1"
	discardedDir  = "discarded"
)

// MarkDiscarded records that a running node has given up its data. It takes effect at the next start.
// Only the latest discarded files are kept, so that they cannot fill the disk.
func MarkDiscarded(dir, reason string) error {
	if err := os.RemoveAll(filepath.Join(dir, discardedDir)); err != nil {
		return err
	}
	return datadir.WriteFile(filepath.Join(dir, discardFile), datadir.FormatText(discardHeader, reason))
}

// Discard moves the files of a marked node aside, and goes on wherever that was interrupted. It leaves
// joining as the node's join marker, so that the empty node never starts a cluster of its own.
func Discard(dir string, joining []byte) error {
	marker, aside := filepath.Join(dir, discardFile), filepath.Join(dir, discardedDir)
	b, err := os.ReadFile(marker)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		_, err = datadir.ParseText(b, discardHeader, errors.New("corrupt file: replace this node"))
	}
	if err != nil {
		return &fs.PathError{Op: "read", Path: marker, Err: err}
	}
	lock, err := datadir.Lock(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := errors.Join(CheckFinished(dir), os.MkdirAll(aside, 0o700)); err != nil {
		return err
	}
	for _, name := range replaced {
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(aside, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := errors.Join(datadir.SyncDir(aside), datadir.WriteFile(filepath.Join(dir, datadir.JoiningFile), joining)); err != nil {
		return err
	}
	return errors.Join(os.Remove(marker), datadir.SyncDir(dir))
}

// HasDiscarded reports whether the directory has files that [Discard] has moved aside.
func HasDiscarded(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, discardedDir))
	return err == nil
}
