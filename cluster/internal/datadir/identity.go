package datadir

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// A node's raft id is made with its data directory, so that a wiped disk comes
// back as a stranger: a voter that forgot what it acknowledged must not vote
// under the old name. It is kept in one file:
//
//	limitd-identity 1
//	n1-3f9a0c11
//	<CRC32C of the two lines, newlines included: 8 hex digits>
const (
	IdentityFile   = "identity"
	identityHeader = "limitd-identity 1"
	raftIDSuffix   = 1 + 8 // "-" and 8 hex digits
)

// ErrIdentity is for an identity file that cannot be believed.
var ErrIdentity = errors.New("corrupt identity file")

// LoadIdentity reads the raft id of node id from dataDir, which exists, or makes
// one; fresh says that it did. What it returns is on disk.
//
// Call it after the log store was opened, or made because neither of the two was
// there. Then a crash at any point leaves a true state, and the caller refuses the
// others: a log that holds entries and no identity, which was lost; and an identity
// and no log, which was lost, and with it what was acknowledged.
func LoadIdentity(dataDir, id string) (raftID string, fresh bool, err error) {
	if id == "" || !ValidRaftID(id+"-00000000") {
		return "", false, fmt.Errorf("invalid node ID %.40q: use 1 to %d printable ASCII characters without spaces", id, MaxRaftID-raftIDSuffix)
	}
	path := filepath.Join(dataDir, IdentityFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		raftID = NewRaftID(id)
		return raftID, true, WriteIdentity(path, raftID)
	}
	if err != nil {
		return "", false, fmt.Errorf("read identity: %w", err)
	}
	raftID, err = ParseIdentity(b)
	if errors.Is(err, ErrVersion) {
		return "", false, fmt.Errorf("%s: %w", path, err)
	}
	if err != nil {
		return "", false, fmt.Errorf("%s: %w; restore the file if you have a copy", path, err)
	}
	if got := NodeID(raftID); got != id {
		return "", false, fmt.Errorf("data directory %s belongs to node %q (Raft ID %s), but this is node %q: correct the data directory or the node ID in the configuration", dataDir, got, raftID, id)
	}
	return raftID, false, nil
}

// NewRaftID makes a raft id for node id.
func NewRaftID(id string) string {
	var random [4]byte
	rand.Read(random[:])
	return id + "-" + hex.EncodeToString(random[:])
}

// NodeID is the part of a raft id that the configuration knows; "" if it is none.
func NodeID(raftID string) string {
	n := len(raftID) - raftIDSuffix
	if n < 1 || raftID[n] != '-' || strings.Trim(raftID[n+1:], "0123456789abcdef") != "" {
		return ""
	}
	return raftID[:n]
}

// WriteIdentity replaces the identity file at path atomically.
func WriteIdentity(path, raftID string) error {
	if err := WriteFile(path, FormatIdentity(raftID)); err != nil {
		return fmt.Errorf("write identity: %w", err)
	}
	return nil
}

// FormatIdentity returns the contents of an identity file.
func FormatIdentity(raftID string) []byte { return FormatText(identityHeader, raftID) }

// ParseIdentity returns the Raft ID in an identity file.
func ParseIdentity(b []byte) (string, error) {
	raftID, err := ParseText(b, identityHeader, ErrIdentity)
	if err == nil && (NodeID(raftID) == "" || !ValidRaftID(raftID)) {
		return "", fmt.Errorf("%w: invalid Raft ID %.40q", ErrIdentity, raftID)
	}
	return raftID, err
}

// MaxRaftID is the maximum length of a Raft ID in bytes.
const MaxRaftID = 128

// ValidRaftID reports whether id has 1 to MaxRaftID printable ASCII characters and no spaces.
func ValidRaftID(id string) bool {
	return id != "" && len(id) <= MaxRaftID && !strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r > '~' })
}
