package logstore

import (
	"errors"
	"os"
	"path/filepath"

	"limitd/cluster/internal/datadir"
)

// hasIdentity reports whether dir has a nonempty identity file. That file holds the node's Raft ID:
// its configured node ID and a random part.
func hasIdentity(dir string) bool {
	return !datadir.MissingOrEmpty(filepath.Join(dir, datadir.IdentityFile))
}

// loadIdentity sets s.RaftID from the identity file. If the file is missing and cannot be restored,
// it creates a new identity, but only for a log without entries.
func (s *Store) loadIdentity(o Options) (err error) {
	if err := s.restoreIdentity(o); err != nil {
		return err
	}
	if s.watermark.get().index > 0 && !hasIdentity(o.Dir) {
		return datadir.Untrustedf("data directory %s has a raft log but no %s file: restore the file if you have a copy", o.Dir, datadir.IdentityFile)
	}
	s.RaftID, _, err = datadir.LoadIdentity(o.Dir, o.NodeID)
	return err
}

// restoreIdentity rewrites a missing or corrupt identity file from the Raft ID in the verified
// stable store. It leaves any other problem for loadIdentity to report.
func (s *Store) restoreIdentity(o Options) error {
	raftID := s.watermark.get().raftID
	if datadir.NodeID(raftID) != o.NodeID {
		return nil // the log is new, or belongs to another node
	}
	path := filepath.Join(o.Dir, datadir.IdentityFile)
	b, err := os.ReadFile(path)
	if err == nil {
		_, err = datadir.ParseIdentity(b)
	}
	missing := errors.Is(err, os.ErrNotExist)
	corrupt := errors.Is(err, datadir.ErrIdentity)
	if !missing && !corrupt {
		return nil
	}
	o.Logger.Warn("recreating the identity file from the raft log", "file", path, "raft_id", raftID, "reason", err)
	return datadir.WriteIdentity(path, raftID)
}
