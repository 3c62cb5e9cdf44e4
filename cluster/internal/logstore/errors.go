package logstore

import (
	"errors"
	"fmt"

	bolterrors "go.etcd.io/bbolt/errors"

	"limitd/cluster/internal/datadir"
	"limitd/internal/base/osutil"
	"limitd/snapshot"
)

// errMissing means that the log was lost, since the identity file is created after the log.
var errMissing = errors.New("the log is missing, but the directory has an identity file")

// Corrupt explains a failure to open or read the log at path. It reports the data as untrustworthy,
// unless the cause is another process's lock, a lack of resources or permissions, or a newer format.
func Corrupt(path string, err error) error {
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return fmt.Errorf("open raft log %s: another process has it open: stop that process or use another data directory", path)
	case osutil.IsResourceError(err):
		return fmt.Errorf("open raft log %s: %w; check the process's limits, its permissions and the free space, and try again", path, err)
	case errors.Is(err, datadir.ErrVersion):
		return fmt.Errorf("raft log %s: %w", path, err)
	}
	if !errors.Is(err, snapshot.ErrDamaged) { // ErrDamaged already says "corrupt" and names the file
		err = fmt.Errorf("%s is corrupt: %w", path, err)
	}
	return datadir.Untrustedf("raft log %w; this node may have lost acknowledged entries or votes", err)
}

// staleLogError reports a log that is intact but behind the note. how says in what respect.
func staleLogError(path, how string) error {
	return datadir.Untrustedf("raft log %s is an old copy: %s; acknowledged entries or votes would be lost: restore the latest copy if you have one", path, how)
}

// gapError reports that the log starts after logStart, but the snapshot ends earlier, at index.
func gapError(log, snapshot string, logStart, index uint64) error {
	what := fmt.Sprintf("an old copy or corrupt (it ends at entry %d)", index)
	if index == 0 {
		what = "missing or empty"
	}
	return datadir.Untrustedf("snapshot file %s is %s, but raft log %s starts after entry %d: the data in between is lost; restore the latest copy if you have one", snapshot, what, log, logStart)
}

// raftIDError reports that the file at path has another Raft ID than the identity file. It comes
// from another node, or from the node that used this directory before this one joined.
func raftIDError(path, owner, self string) error {
	return datadir.Untrustedf("Raft ID mismatch: %s belongs to %s, but the %s file says %s; one of them is an old copy or from another node: restore the correct file if you have it", path, owner, datadir.IdentityFile, self)
}
