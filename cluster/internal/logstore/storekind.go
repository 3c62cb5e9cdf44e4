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

// The kinds of backend.
const (
	Bolt = "bolt" // raft.db, a bbolt file
	Wal  = "wal"  // raft.wal, a directory of raft-wal segments
)

// Default is the kind of a new data directory, unless another one is configured.
const Default = Wal

// Kinds are the valid values of cluster.Config.LogStore, which may also be empty.
var Kinds = []string{Bolt, Wal}

const (
	// KindFile records which kind a data directory uses. Releases that had only Bolt did not write it.
	KindFile   = "log-store"
	kindHeader = "limitd-log-store 1"
)

var errKindFile = errors.New("corrupt log-store file")

// logNames maps each kind to the name of its file or directory.
var logNames = map[string]string{Bolt: BoltName, Wal: WalName}

// Path returns the path of the log of the given kind in the data directory dir.
func Path(dir, kind string) string { return filepath.Join(dir, logNames[kind]) }

func formatKindFile(kind string) []byte { return datadir.FormatText(kindHeader, kind) }

// writeKindFile replaces KindFile atomically and durably.
func writeKindFile(dir, kind string) error {
	if err := datadir.WriteFile(filepath.Join(dir, KindFile), formatKindFile(kind)); err != nil {
		return fmt.Errorf("write log-store file: %w", err)
	}
	return nil
}

// readKindFile returns the kind in KindFile. If the file is corrupt, the error wraps errKindFile.
func readKindFile(dir string) (string, error) {
	path := filepath.Join(dir, KindFile)
	b, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	kind, err := datadir.ParseText(b, kindHeader, errKindFile)
	if err == nil && !slices.Contains(Kinds, kind) {
		err = fmt.Errorf("%w: unknown store %.40q", errKindFile, kind)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return kind, nil
}

// KindOf returns the kind that dir uses, or "" for a new directory. recorded reports whether it
// comes from KindFile. If that file is missing or corrupt, the kind is that of the log that exists.
func KindOf(dir string) (kind string, recorded bool, err error) {
	kind, err = readKindFile(dir)
	if err == nil {
		return kind, true, nil
	}
	missing := errors.Is(err, fs.ErrNotExist)
	corrupt := errors.Is(err, errKindFile)
	if !missing && !corrupt {
		return "", false, err
	}
	hasBolt := datadir.Exists(Path(dir, Bolt))
	hasWal := datadir.Exists(Path(dir, Wal))
	switch {
	case hasBolt && hasWal && corrupt:
		// A migration was interrupted, and only KindFile knew whether it had committed.
		return "", false, datadir.Untrustedf("%w; cannot tell whether %s or %s is the current log: restore the file if you have a copy", err, BoltName, WalName)
	case hasBolt:
		// A WAL beside it is taken for an uncommitted migration of a directory that predates KindFile.
		return Bolt, false, nil
	case hasWal:
		return Wal, false, nil
	}
	return "", false, nil
}

// CheckKind is like KindOf, but returns an error if dir uses another kind than want. An empty want
// accepts any kind. A node calls it before it does anything else with the directory.
func CheckKind(dir, want string) (kind string, recorded bool, err error) {
	kind, recorded, err = KindOf(dir)
	if err != nil {
		return "", false, err
	}
	if kind == "" {
		return "", false, nil // a new directory can take any kind
	}
	if want != "" && kind != want {
		err = fmt.Errorf("data directory %[1]s uses log store %[2]q, but raft.log_store is %[3]q: remove the setting, set it to %[2]q, or convert the directory: `limitd migrate-log --data-dir %[1]s --to %[3]s`",
			osutil.ShellQuote(dir), kind, want)
	}
	return kind, recorded, err
}

// warnOfUnusedLogs warns about a log of another kind, which an interrupted migration leaves.
func (s *Store) warnOfUnusedLogs(o Options) {
	for _, kind := range Kinds {
		path := Path(o.Dir, kind)
		if kind != s.Kind && datadir.Exists(path) {
			o.Logger.Warn("found an unused raft log; stop the node and run `limitd migrate-log` again to remove it", "unused", path, "store", s.Kind)
		}
	}
}

// restoreKindFile rewrites a KindFile that is missing or corrupt.
func (s *Store) restoreKindFile(o Options) error {
	path := filepath.Join(o.Dir, KindFile)
	predatesKindFile := !datadir.Exists(path) && s.Kind != Wal
	if !predatesKindFile {
		o.Logger.Warn("recreating the log-store file", "file", path, "store", s.Kind)
	}
	return writeKindFile(o.Dir, s.Kind)
}
