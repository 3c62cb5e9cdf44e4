package membership

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
)

// The join marker is a file that says that this node is joining, and whether it wants a vote. With it, the node
// never bootstraps a cluster, and asks each leader for its promotion:
//
//	limitd-joining 1
//	voter
//	<CRC32C of the two lines, newlines included: 8 hex digits>
//
// The file is deleted once the node is a voter, so a later demotion lasts.
const joiningHeader = "limitd-joining 1"

// joinIntent is what a node that joins wants to be.
type joinIntent string

const (
	joinsNot        joinIntent = ""
	joinsAsVoter    joinIntent = "voter"
	joinsAsNonVoter joinIntent = "nonvoter"
)

func intentOf(nonVoter bool) joinIntent {
	if nonVoter {
		return joinsAsNonVoter
	}
	return joinsAsVoter
}

// joining holds the join marker, and the invitation that this node has accepted.
type joining struct {
	path   string
	intent atomic.Value                  // joinIntent, as on disk: read without waiting for it
	into   atomic.Pointer[peer.Identity] // of who invited it; nil: nobody since the start

	mu       sync.Mutex // also held while the disk is written
	founding bool       // it is founding a cluster and cannot join another one any more
	leader   string     // peer address of who invited it
}

// errJoining reports a corrupt join marker.
var errJoining = errors.New("corrupt join marker")

// load reads the file of dataDir, if there is one.
func (j *joining) load(dataDir string) error {
	j.path = filepath.Join(dataDir, datadir.JoiningFile)
	b, err := os.ReadFile(j.path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("read join marker: %w", err)
	}
	intent, err := parseJoining(b)
	if errors.Is(err, datadir.ErrVersion) {
		return fmt.Errorf("%s: %w", j.path, err)
	} else if err != nil {
		return fmt.Errorf("%s: %w. Remove the file; if the data directory holds no log yet, start the node with --peers or --join", j.path, err)
	}
	j.intent.Store(intent)
	return nil
}

// wants returns the intent. Every status needs it, so it does not wait for the disk.
func (j *joining) wants() joinIntent {
	i, _ := j.intent.Load().(joinIntent)
	return i
}

// state returns whether this node is joining, and the peer address of any leader that has invited it.
func (j *joining) state() (joins bool, leader string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.wants() != joinsNot, j.leader
}

// set puts the intent on disk; joinsNot removes the file.
func (j *joining) set(want joinIntent) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.setLocked(want)
}

// begin stores an intent unless there is one, which an invitation may have set.
func (j *joining) begin(nonVoter bool) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.wants() != joinsNot {
		return nil
	}
	return j.setLocked(intentOf(nonVoter))
}

func (j *joining) setLocked(want joinIntent) (err error) {
	if j.founding && want != joinsNot {
		return errors.New("node is bootstrapping a cluster")
	}
	if want == j.wants() {
		return nil
	}
	if want == joinsNot {
		if err = os.Remove(j.path); errors.Is(err, os.ErrNotExist) {
			err = nil
		}
		if err == nil {
			err = datadir.SyncDir(filepath.Dir(j.path))
		}
	} else {
		err = datadir.WriteFile(j.path, formatJoining(want))
	}
	if err != nil {
		return fmt.Errorf("update join marker: %w", err)
	}
	j.intent.Store(want)
	return nil
}

// found reports whether this node may bootstrap a cluster. If so, it refuses to join one from now on.
func (j *joining) found() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.founding = j.wants() == joinsNot
	return j.founding
}

func formatJoining(i joinIntent) []byte { return datadir.FormatText(joiningHeader, string(i)) }

func parseJoining(b []byte) (joinIntent, error) {
	line, err := datadir.ParseText(b, joiningHeader, errJoining)
	i := joinIntent(line)
	if err == nil && i != joinsAsVoter && i != joinsAsNonVoter {
		return "", fmt.Errorf("%w: unknown role %.40q", errJoining, line)
	}
	return i, err
}
