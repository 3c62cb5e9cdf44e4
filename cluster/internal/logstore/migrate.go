package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"limitd/cluster/internal/datadir"
	"limitd/snapshot"
)

// Migration says what Migrate did.
type Migration struct {
	From    string   `json:"from"` // equal to To: the directory was of that store already
	To      string   `json:"to"`
	First   uint64   `json:"first"` // entries copied; 0: the log is empty, or nothing was copied
	Last    uint64   `json:"last"`
	Values  int      `json:"values"`  // of the stable store, copied
	Removed []string `json:"removed"` // old files, or what an interrupted run left
}

// migrateDir is where the new log is built, in the data directory.
const migrateDir = "log.new"

// Migrate gives the log and the stable store of a stopped node to another store: it
// copies both, compares the copy entry by entry, names the store in the directory, and
// only then removes the old log. Until the name changes, the old log is the node's;
// from then on the new one is. What an interrupted run left, another one removes.
// The caller locks the directory.
func Migrate(dataDir, to string) (Migration, error) {
	made, named, err := KindOf(dataDir)
	switch {
	case err != nil:
		return Migration{}, err
	case made == "":
		return Migration{}, fmt.Errorf("data directory %s has no raft log to migrate: set raft.log_store before the first start instead", dataDir)
	}
	m := Migration{From: made, To: to}
	if made == to && !named {
		if err := writeStore(dataDir, to); err != nil {
			return m, err
		}
	}
	if made != to {
		if err := m.migrate(dataDir); err != nil {
			return m, fmt.Errorf("migrate the log of %s from %s to %s: %w", dataDir, made, to, err)
		}
	}
	return m, m.clear(dataDir, to)
}

// clear removes what is not the log of the store.
func (m *Migration) clear(dir, store string) error {
	for _, path := range []string{filepath.Join(dir, migrateDir), Path(dir, Bolt), Path(dir, Wal)} {
		if path == Path(dir, store) || !datadir.Exists(path) {
			continue
		}
		if err := os.RemoveAll(path); err != nil {
			return err
		}
		m.Removed = append(m.Removed, path)
		snapshot.Failpoint("migrate.removed")
	}
	return datadir.SyncDir(dir)
}

// migrate makes the new log, and makes it the node's.
func (m *Migration) migrate(dir string) error {
	if err := m.clear(dir, m.From); err != nil {
		return err
	}
	if noLog(dir, m.From) {
		if hasIdentity(dir) {
			return Corrupt(Path(dir, m.From), errMissing)
		}
		return writeStore(dir, m.To) // the first start had not come further
	}
	old, err := openLogOf(dir, m.From, true)
	if err != nil {
		return err
	}
	defer old.Close()
	next := filepath.Join(dir, migrateDir)
	if err := os.Mkdir(next, 0o700); err != nil {
		return err
	}
	if err := m.copyLog(old, Path(dir, m.From), next); err != nil {
		return err
	}
	snapshot.Failpoint("migrate.copied")
	err = os.Rename(Path(next, m.To), Path(dir, m.To))
	if err == nil {
		err = errors.Join(os.Remove(next), datadir.SyncDir(dir))
	}
	if err != nil {
		return err
	}
	snapshot.Failpoint("migrate.renamed")
	if err := m.compare(old, dir); err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	snapshot.Failpoint("migrate.compared")
	if err := writeStore(dir, m.To); err != nil {
		return err
	}
	snapshot.Failpoint("migrate.named")
	return nil
}

// copyLog makes the new log in dir, of the old one at path.
func (m *Migration) copyLog(old Backend, path, dir string) error {
	if err := createLog(dir, m.To); err != nil {
		return err
	}
	next, err := openLogOf(dir, m.To, false)
	if err != nil {
		return err
	}
	snapshot.Failpoint("migrate.created")
	return errors.Join(copyAll(next, old, path), next.Close())
}

// compare reads the new log and compares all that it holds with the old one.
func (m *Migration) compare(old Backend, dir string) error {
	next, err := openLogOf(dir, m.To, true)
	if err != nil {
		return err
	}
	defer next.Close()
	if err := verifyCopy(next, old); err != nil {
		return fmt.Errorf("verify %s: %w", Path(dir, m.To), err)
	}
	values, err := next.Values()
	if err != nil {
		return err
	}
	m.Values = len(values)
	m.First, m.Last, err = logBounds(next)
	return err
}
