package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

const (
	founderFile   = "founder"
	founderHeader = "limitd-founder 1"
)

// AcceptFounder stores the Raft ID of the node that may start a cluster with this one, unless one
// is stored already. It returns the stored ID. Calls must not overlap.
func AcceptFounder(dir, raftID string) (accepted string, err error) {
	if !ValidRaftID(raftID) {
		return "", fmt.Errorf("invalid Raft ID %.40q", raftID)
	}
	path := filepath.Join(dir, founderFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return raftID, WriteFile(path, FormatText(founderHeader, raftID))
	}
	if err != nil {
		return "", err
	}
	accepted, err = ParseText(b, founderHeader, errCorrupt)
	if err != nil {
		return "", fmt.Errorf("%s: %w: replace this node, which has no data", path, err)
	}
	return accepted, nil
}

// HasFounder reports whether AcceptFounder may have stored an ID.
func HasFounder(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, founderFile))
	return !errors.Is(err, fs.ErrNotExist)
}
