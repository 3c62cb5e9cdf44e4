package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"limitd/cluster/internal/datadir"
	"limitd/internal/osutil"
	"limitd/snapshot"
)

const (
	BoltName = "raft.db"
	// logMmap is address space, not memory. While the file fits, a growing log
	// never waits for its readers.
	logMmap = 16 << 30
)

// Values are keys of the stable store and their values.
type Values map[string][]byte

// source is the reading half of a Backend. It verifies what it returns.
type source interface {
	FirstIndex() (uint64, error)
	LastIndex() (uint64, error)
	GetLog(index uint64, l *raft.Log) error
	Values() (Values, error)
	Close() error
}

// Backend holds the log and the stable store on disk. Writes are durable on return.
type Backend interface {
	source
	// StoreLogs appends consecutive entries.
	StoreLogs(logs []*raft.Log) error
	// DeleteRange deletes entries at either end of the log.
	DeleteRange(lo, hi uint64) error
	// SetValues writes all of the values or none, and keeps other keys.
	SetValues(Values) error
}

// createBolt makes the file without entries. It is made beside, so that it is
// whole as soon as it has its name, wherever a first start is killed.
func createBolt(dir string) error { return createBoltFile(dir, BoltName) }

func createBoltFile(dir, name string) error {
	path, next := filepath.Join(dir, name), filepath.Join(dir, name+".new")
	if err := os.Remove(next); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove what an interrupted start left: %w", err)
	}
	db, err := openDB(next, false)
	if err == nil {
		err = errors.Join((&boltLog{db: db}).initialize(), db.Close())
	}
	if err == nil {
		err = os.Rename(next, path)
	}
	if err == nil {
		err = datadir.SyncDir(dir)
	}
	if err != nil {
		return fmt.Errorf("create raft log %s: %w", path, err)
	}
	return nil
}

// openDB opens the bbolt file at path, or makes one.
func openDB(path string, readOnly bool) (*bbolt.DB, error) {
	return bbolt.Open(path, 0o600, &bbolt.Options{
		Timeout:         time.Second,
		ReadOnly:        readOnly,
		FreelistType:    bbolt.FreelistMapType,
		NoFreelistSync:  true,
		InitialMmapSize: osutil.MapSize(logMmap),
	})
}

// openBolt opens the file that holds log and stable store, and checks that it is
// whole.
func openBolt(path string) (*boltLog, error) { return openLogFile(path, false) }

func openLogFile(path string, readOnly bool) (b *boltLog, err error) {
	defer func() {
		if r := recover(); r != nil { // bbolt panics on some damaged files
			b, err = nil, Corrupt(path, fmt.Errorf("bbolt: %v", r))
		}
	}()
	if err := snapshot.CheckBolt(path); err != nil {
		return nil, Corrupt(path, err)
	}
	db, err := openDB(path, readOnly)
	if err != nil {
		return nil, Corrupt(path, err)
	}
	b = &boltLog{db: db}
	if err := b.load(); err != nil {
		return nil, Corrupt(path, errors.Join(err, db.Close()))
	}
	return b, nil
}

// scan reads the whole log once: its entries must follow one another and match
// their checksums.
func (s *Store) scan() error {
	first, err := s.Backend.FirstIndex()
	if err != nil {
		return Corrupt(s.Path, err)
	}
	last, err := s.Backend.LastIndex()
	if err != nil {
		return Corrupt(s.Path, err)
	}
	if last == 0 {
		return nil
	}
	for i := first; i <= last; i++ {
		var l raft.Log
		if err := s.Read(i, &l); errors.Is(err, raft.ErrLogNotFound) {
			return Corrupt(s.Path, fmt.Errorf("entry %d is missing between %d and %d", i, first, last))
		} else if err != nil {
			return Corrupt(s.Path, err)
		}
		s.sizes[i%MaxTrailing] = uint32(len(l.Data))
		s.Term.Note(i, l.Term)
		s.marks.index, s.marks.term = i, l.Term
		switch l.Type {
		case raft.LogCommand:
			s.LastCommand.Store(i)
			s.noteVersion(&l)
		case raft.LogConfiguration:
			s.LastConfiguration = i
		}
	}
	return nil
}
