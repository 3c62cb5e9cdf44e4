package logstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"limitd/cluster/internal/datadir"
	"limitd/internal/base/osutil"
)

// The log and the stable store are kept by one of two stores, and a data directory
// says by which: the file storeFile in it names the one that it was made with. A
// directory without that file, and with raft.db, is of a limitd that knew no other.
const (
	Bolt = "bolt" // raft.db, a bbolt file
	Wal  = "wal"  // raft.wal, a directory with the segments of a raft-wal

	KindFile    = "log-store"
	storeHeader = "limitd-log-store 1"
)

// Default keeps the log of a data directory that is made new, unless another one is asked for.
const Default = Wal

// Kinds are the values of Config.LogStore, beside the empty one.
var Kinds = []string{Bolt, Wal}

// errStore is for a file that does not name a store.
var errStore = errors.New("corrupt log-store file")

// logNames are what the stores keep in a data directory.
var logNames = map[string]string{Bolt: BoltName, Wal: WalName}

// Path is where a store keeps the log of the directory.
func Path(dir, store string) string { return filepath.Join(dir, logNames[store]) }

func formatStore(store string) []byte { return datadir.FormatText(storeHeader, store) }

func writeStore(dir, store string) error {
	if err := datadir.WriteFile(filepath.Join(dir, KindFile), formatStore(store)); err != nil {
		return fmt.Errorf("write log-store file: %w", err)
	}
	return nil
}

// readStore is the store that the file names.
func readStore(dir string) (string, error) {
	path := filepath.Join(dir, KindFile)
	b, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	store, err := datadir.ParseText(b, storeHeader, errStore)
	if err == nil && !slices.Contains(Kinds, store) {
		err = fmt.Errorf("%w: unknown store %.40q", errStore, store)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return store, nil
}

// KindOf is the store that the directory was made with, "" if it was made with none
// yet. A file that is missing or damaged is no obstacle while there is one log: named is
// false then.
func KindOf(dir string) (store string, named bool, err error) {
	store, err = readStore(dir)
	if err == nil {
		return store, true, nil
	}
	missing := errors.Is(err, fs.ErrNotExist)
	if !missing && !errors.Is(err, errStore) {
		return "", false, err
	}
	bolt, wal := datadir.Exists(Path(dir, Bolt)), datadir.Exists(Path(dir, Wal))
	switch {
	case bolt && wal && !missing:
		return "", false, datadir.Untrustedf("%w; cannot tell whether %s or %s is the current log: restore the file if you have a copy", err, BoltName, WalName)
	case bolt:
		return Bolt, false, nil
	case wal:
		return Wal, false, nil
	}
	return "", false, nil
}

// CheckKind refuses a directory that was made with another store than the node shall
// use; none: whatever it was made with. It is done before anything else with the directory.
func CheckKind(dir, want string) (made string, named bool, err error) {
	made, named, err = KindOf(dir)
	if err == nil && made != "" && want != "" && made != want {
		err = fmt.Errorf("data directory %[1]s uses log store %[2]q, but raft.log_store is %[3]q: remove the setting, set it to %[2]q, or convert the directory: `limitd migrate-log --data-dir %[1]s --to %[3]s`",
			osutil.ShellQuote(dir), made, want)
	}
	return made, named, err
}

// createLog makes the log of a store, without entries.
func createLog(dir, store string) error {
	if store == Wal {
		return createWal(dir)
	}
	return createBoltFile(Path(dir, Bolt))
}

// openLogOf opens the log of a store and checks that it is whole.
func openLogOf(dir, store string, readOnly bool) (Backend, error) {
	path := Path(dir, store)
	if store == Wal {
		w, err := openWal(path, readOnly)
		if err != nil {
			return nil, err
		}
		return w, nil
	}
	b, err := openLogFile(path, readOnly)
	if err != nil {
		return nil, err
	}
	return b, nil
}

// noLog says that the log of a store is not there or holds nothing.
func noLog(dir, store string) bool {
	if store == Wal {
		return !datadir.Exists(Path(dir, store))
	}
	return datadir.MissingOrEmpty(Path(dir, store))
}

// deleteStep is how many entries a store deletes at a time.
func deleteStep(store string) uint64 {
	if store == Wal {
		return 1 << 40 // all: it costs the same
	}
	return deleteChunk
}
