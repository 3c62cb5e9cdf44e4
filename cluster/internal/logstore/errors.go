package logstore

import (
	"errors"
	"fmt"

	bolterrors "go.etcd.io/bbolt/errors"

	"limitd/cluster/internal/datadir"
	"limitd/internal/base/osutil"
	"limitd/snapshot"
)

var errMissing = errors.New("the log is missing, but the directory has an identity file")

// Corrupt is the refusal to go on with a log or a stable store that cannot be
// trusted.
func Corrupt(path string, err error) error {
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return fmt.Errorf("open raft log %s: another process has it open: stop that process or use another data directory", path)
	case osutil.IsResourceError(err):
		return fmt.Errorf("open raft log %s: %w; check the process's limits, its permissions and the free space, and try again", path, err)
	case errors.Is(err, datadir.ErrVersion):
		return fmt.Errorf("raft log %s: %w", path, err)
	}
	if !errors.Is(err, snapshot.ErrDamaged) { // else it says so, and names the file
		err = fmt.Errorf("%s is corrupt: %w", path, err)
	}
	return datadir.Untrustedf("raft log %w; this node may have lost acknowledged entries or votes", err)
}

// staleLog is the same for one that is whole and older than what the node had.
func staleLog(path, how string) error {
	return datadir.Untrustedf("raft log %s is an old copy: %s; acknowledged entries or votes would be lost: restore the latest copy if you have one", path, how)
}

// lostBetween is the refusal of a log that begins after entry from, and a snapshot
// that ends at index, before it.
func lostBetween(log, snapshot string, from, index uint64) error {
	what := fmt.Sprintf("an old copy or corrupt (it ends at entry %d)", index)
	if index == 0 {
		what = "missing or empty"
	}
	return datadir.Untrustedf("snapshot file %s is %s, but raft log %s starts after entry %d: the data in between is lost; restore the latest copy if you have one", snapshot, what, log, from)
}

// otherNode is the refusal of a file that another node, or the node that was here
// before this one joined, has written.
func otherNode(path, of, self string) error {
	return datadir.Untrustedf("Raft ID mismatch: %s belongs to %s, but the %s file says %s; one of them is an old copy or from another node: restore the correct file if you have it", path, of, datadir.IdentityFile, self)
}
