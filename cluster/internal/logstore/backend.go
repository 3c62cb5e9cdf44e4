package logstore

import (
	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
)

// Values are keys of the stable store and their values.
type Values map[string][]byte

// backendReader is the reading half of a Backend. It verifies the checksums of what it returns.
type backendReader interface {
	// FirstIndex returns the index of the first entry, or 0 if the log is empty.
	FirstIndex() (uint64, error)
	// LastIndex returns the index of the last entry, or 0 if the log is empty.
	LastIndex() (uint64, error)
	// GetLog reads an entry into l, or returns raft.ErrLogNotFound.
	GetLog(index uint64, l *raft.Log) error
	// Values returns a copy of the whole stable store.
	Values() (Values, error)
	Close() error
}

// Backend holds the log and the stable store on disk. A write that returns nil is durable. One that
// returns an error may or may not have reached the disk.
type Backend interface {
	backendReader
	// StoreLogs appends consecutive entries.
	StoreLogs(logs []*raft.Log) error
	// DeleteRange deletes entries at either end of the log.
	DeleteRange(lo, hi uint64) error
	// SetValues writes all of the values or none, and keeps other keys.
	SetValues(Values) error
}

// createLog durably creates an empty log of the given kind in the data directory dir.
func createLog(dir, kind string) error {
	if kind == Wal {
		return createWal(dir)
	}
	return createBoltFile(Path(dir, Bolt))
}

// openBackend opens and verifies the log of the given kind. It writes nothing.
func openBackend(dir, kind string, readOnly bool) (Backend, error) {
	path := Path(dir, kind)
	if kind == Wal {
		w, err := openWal(path, readOnly)
		if err != nil {
			return nil, err
		}
		return w, nil
	}
	b, err := openBoltLog(path, readOnly)
	if err != nil {
		return nil, err
	}
	return b, nil
}

// logMissing reports whether dir has no log of the given kind. A file of zero bytes counts as none.
func logMissing(dir, kind string) bool {
	if kind == Wal {
		return !datadir.Exists(Path(dir, kind))
	}
	return datadir.MissingOrEmpty(Path(dir, kind))
}

// logBounds returns the first and the last index of b, which are both 0 if it has no entries.
func logBounds(b backendReader) (first, last uint64, err error) {
	first, err = b.FirstIndex()
	if err != nil {
		return 0, 0, err
	}
	last, err = b.LastIndex()
	return first, last, err
}
