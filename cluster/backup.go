package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"limitd/cluster/internal/recovery"
)

// SaveSnapshot writes the state as a verified stream into the directory backups of
// the data directory and returns the file's path. The leader's has all that was answered before
// the call; a follower's may lack what was agreed in the last heartbeat timeout. Without a leader it
// is what this node knows.
func (n *Node) SaveSnapshot() (string, error) { return n.saveSnapshot("") }

// downloadName guards the name that OpenBackup uses. It is fixed, so the next download
// replaces anything that a crash left behind.
var downloadName sync.Mutex

// OpenBackup is SaveSnapshot into a file that disappears when it is closed.
func (n *Node) OpenBackup() (*os.File, error) {
	downloadName.Lock()
	defer downloadName.Unlock()
	path, err := n.saveSnapshot(".download")
	if err != nil {
		return nil, err
	}
	defer os.Remove(path)
	return os.Open(path)
}

// OpenFinalBackup is OpenBackup after Close. Like a recovery, it includes the entries that the node did not know
// to be committed, so it needs no quorum. It can be called only once.
func (n *Node) OpenFinalBackup() (*os.File, error) {
	return recovery.Export(n.cfg.DataDir, n.replica.RaftID, n.replica.Logs.Kind, n.replica.FSM)
}

// LastTerm returns the term of this node's last entry, also after Close. Of two logs, the one with
// the higher last term has all that the other has committed.
func (n *Node) LastTerm() uint64 { return n.replica.LastTerm() }

func (n *Node) saveSnapshot(name string) (string, error) {
	r := n.replica.Raft()
	if r == nil {
		return "", errors.New("save snapshot: this node is not in a cluster yet")
	}
	if !n.awaitCurrent(saveWait * n.cfg.Heartbeat) {
		if n.peers.LeaderKnown() {
			return "", errors.New("save snapshot: this node is not caught up: retry shortly, or use another node")
		}
		n.log.Warn("saving a snapshot without a leader; it may lack recent writes")
	}
	if err := n.compactor.takeSnapshot(r); err != nil {
		return "", fmt.Errorf("save snapshot: %w", err)
	}
	dir, err := filepath.Abs(filepath.Join(n.cfg.DataDir, backupsDir))
	if err != nil {
		return "", fmt.Errorf("save snapshot: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("save snapshot: %w", err)
	}
	m, _ := n.replica.Snapshots().Meta()
	if m.Index == 0 {
		return "", errors.New("save snapshot: this node has applied nothing yet, so there is nothing to save. If it has restarted without a quorum, keep it: its log may have the data, which `limitd cluster recover` uses")
	}
	at := time.Unix(0, n.clock.Wall()).UTC().Format("20060102T150405Z")
	path := filepath.Join(dir, cmp.Or(name, fmt.Sprintf("limitd-%s-%d.snapshot", at, m.Index)))
	if _, err := n.replica.Snapshots().SaveTo(path); err != nil {
		return "", err
	}
	return path, nil
}

// saveWait is for how many heartbeat timeouts a backup waits for a state that is current: a
// node that was just started applies its log first.
const saveWait = 5

// awaitCurrent waits until this node's state is current enough to deny from.
func (n *Node) awaitCurrent(d time.Duration) bool {
	ctx, cancel := n.awake.Timeout(d)
	defer cancel()
	t := time.NewTicker(n.awake.TickInterval)
	defer t.Stop()
	for {
		if n.lease.InTouch() && (!n.Leading() || n.ConfirmLeader(n.cfg.Heartbeat)) {
			return true
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return false
		case <-n.life.Stopping():
			return false
		}
	}
}
