package datadir

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

const (
	// SourceFile holds the ID of the cluster from whose backup this node's cluster was restored.
	SourceFile   = "source"
	sourceHeader = "limitd-source 1"

	supersededFile   = "superseded"
	supersededHeader = "limitd-superseded 1"
)

var errCorrupt = errors.New("corrupt file")

// WriteSource stores a cluster ID, in hex, as the directory's source.
func WriteSource(dir, clusterID string) error {
	return WriteFile(filepath.Join(dir, SourceFile), FormatText(sourceHeader, clusterID))
}

// ReadSource returns "" if the directory has no source.
func ReadSource(dir string) (clusterID string, err error) {
	path := filepath.Join(dir, SourceFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	clusterID, err = ParseText(b, sourceHeader, errCorrupt)
	if err == nil && !ValidClusterID(clusterID) {
		err = fmt.Errorf("%w: invalid cluster ID %.40q", errCorrupt, clusterID)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return clusterID, nil
}

// ValidClusterID reports whether id is 16 bytes in hex.
func ValidClusterID(id string) bool {
	b, err := hex.DecodeString(id)
	return err == nil && len(b) == 16
}

// ErrSuperseded reports a node whose cluster was recovered or restored without it.
var ErrSuperseded = errors.New("the data directory is superseded")

// Supersede blocks the directory, and returns the error that [CheckSuperseded] gives from now on.
// The reason is one line.
func Supersede(dir, reason string) error {
	if err := WriteFile(filepath.Join(dir, supersededFile), FormatText(supersededHeader, reason)); err != nil {
		return fmt.Errorf("%w: %s. Keep it stopped, because that could not be recorded: %w", ErrSuperseded, reason, err)
	}
	return CheckSuperseded(dir)
}

// CheckSuperseded refuses a directory that has the file, whatever is in it.
func CheckSuperseded(dir string) error {
	path := filepath.Join(dir, supersededFile)
	if _, err := os.Lstat(path); err != nil {
		return nil // other steps report a directory that cannot be read
	}
	b, _ := os.ReadFile(path)
	reason, err := ParseText(b, supersededHeader, errCorrupt)
	if err != nil {
		reason = "its cluster was recovered or restored without it"
	}
	return fmt.Errorf("%w: %s. Nothing was deleted. To join the new cluster, move %s away and start this node with --discover, --peers or --join. "+
		"To go back to this node's data instead, stop every node of the new cluster, move their directories away so that it cannot return, and then delete %s", ErrSuperseded, reason, dir, path)
}
