package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"limitd/cluster/internal/datadir"
	"limitd/snapshot"
)

// Migration describes what Migrate did.
type Migration struct {
	From    string   `json:"from"` // equal to To if the log already had that kind
	To      string   `json:"to"`
	First   uint64   `json:"first"`   // first entry copied, or 0 if none was
	Last    uint64   `json:"last"`    // last entry copied
	Values  int      `json:"values"`  // number of stable store values copied
	Removed []string `json:"removed"` // the old log, and leftovers of an interrupted run
}

// migrateDir is the subdirectory of the data directory in which the new log is built.
const migrateDir = "log.new"

// Migrate converts the log and the stable store of a stopped node to the kind to. It copies them,
// compares the copy entry by entry, writes KindFile, and only then removes the old log. The caller
// locks the directory.
//
// Writing KindFile is the commit point: before it the node uses the old log, and after it the new
// one. Running Migrate again removes whatever an interrupted run left.
func Migrate(dataDir, to string) (Migration, error) {
	from, recorded, err := KindOf(dataDir)
	if err != nil {
		return Migration{}, err
	}
	if from == "" {
		return Migration{}, fmt.Errorf("data directory %s has no raft log to migrate: set raft.log_store before the first start instead", dataDir)
	}
	m := Migration{From: from, To: to}
	switch {
	case from != to:
		if err := m.migrate(dataDir); err != nil {
			return m, fmt.Errorf("migrate the log of %s from %s to %s: %w", dataDir, from, to, err)
		}
	case !recorded: // the log has the right kind, and only KindFile needs repair
		if err := writeKindFile(dataDir, to); err != nil {
			return m, err
		}
	}
	err = m.removeOtherLogs(dataDir, to)
	return m, err
}

// removeOtherLogs durably removes migrateDir and any log that is not of the given kind.
func (m *Migration) removeOtherLogs(dir, kind string) error {
	for _, path := range []string{filepath.Join(dir, migrateDir), Path(dir, Bolt), Path(dir, Wal)} {
		if path == Path(dir, kind) || !datadir.Exists(path) {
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

// migrate builds and verifies the new log, and switches KindFile to it. It leaves the old log as it is.
func (m *Migration) migrate(dir string) error {
	if err := m.removeOtherLogs(dir, m.From); err != nil {
		return err
	}
	if logMissing(dir, m.From) {
		if hasIdentity(dir) {
			return Corrupt(Path(dir, m.From), errMissing)
		}
		// The node's first start ended before it created the log, so there is nothing to copy.
		return writeKindFile(dir, m.To)
	}
	old, err := openBackend(dir, m.From, true)
	if err != nil {
		return err
	}
	defer old.Close()
	tmp := filepath.Join(dir, migrateDir)
	if err := os.Mkdir(tmp, 0o700); err != nil {
		return err
	}
	if err := m.copyLog(old, Path(dir, m.From), tmp); err != nil {
		return err
	}
	snapshot.Failpoint("migrate.copied")
	if err := os.Rename(Path(tmp, m.To), Path(dir, m.To)); err != nil {
		return err
	}
	removeErr := os.Remove(tmp)
	syncErr := datadir.SyncDir(dir)
	if err := errors.Join(removeErr, syncErr); err != nil {
		return err
	}
	snapshot.Failpoint("migrate.renamed")
	if err := m.compare(old, dir); err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	snapshot.Failpoint("migrate.compared")
	if err := writeKindFile(dir, m.To); err != nil {
		return err
	}
	snapshot.Failpoint("migrate.named")
	return nil
}

// copyLog creates the new log in dir as a durable copy of old. path is old's, for error messages.
func (m *Migration) copyLog(old Backend, path, dir string) error {
	if err := createLog(dir, m.To); err != nil {
		return err
	}
	next, err := openBackend(dir, m.To, false)
	if err != nil {
		return err
	}
	snapshot.Failpoint("migrate.created")
	return errors.Join(copyAll(next, old, path), next.Close())
}

// compare reopens the new log in dir, verifies that it equals old, and sets First, Last and Values.
func (m *Migration) compare(old Backend, dir string) error {
	next, err := openBackend(dir, m.To, true)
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
