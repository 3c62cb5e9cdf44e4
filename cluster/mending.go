package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"limitd/cluster/internal/datadir"
	"limitd/fsm"
	"limitd/internal/base/osutil"
	"limitd/snapshot"
)

// backupsDir is where saved snapshots are, in the data directory.
const backupsDir = "backups"

// mend adds to an error that is for ever how the node comes back. All others it
// returns as they are.
func (n *Node) mend(err error) error {
	var u datadir.UntrustedError
	var m mended
	switch {
	case err == nil, errors.As(err, &m), errors.Is(err, ErrVersion):
		return err
	case errors.As(err, &u), errors.Is(err, snapshot.ErrDamaged), errors.Is(err, fsm.ErrUntrusted), errors.Is(err, datadir.ErrIdentity):
		return mended{err, n.cfg.mending()}
	}
	return err
}

// mended is an error that says what to do.
type mended struct {
	error
	todo string
}

func (m mended) Error() string { return m.error.Error() + ". " + m.todo }
func (m mended) Unwrap() error { return m.error }

// mending is what to type when the data directory of this node cannot be trusted
// any more.
func (c Config) mending() string {
	free := c.freeName()
	dir, away := osutil.ShellQuote(c.DataDir), osutil.ShellQuote(free)
	restore := fmt.Sprintf("`limitd snapshot restore %s --data-dir %s --node %s --peer-listen %s`", osutil.ShellQuote(c.newestBackup(free)), dir, c.ID, c.self().Peer)
	if c.LogStore != "" && c.LogStore != NewStore {
		restore = strings.TrimSuffix(restore, "`") + " --log-store " + c.LogStore + "`"
	}
	replace := func(member string) string {
		return fmt.Sprintf("`limitd cluster remove %s --addr %s`, `mv %s %s`, and start this node with `--join %s`", c.ID, member, dir, away, member)
	}
	for _, m := range c.Members {
		if m.ID != c.ID {
			return fmt.Sprintf("To replace this node: %s (or another healthy member). If the cluster has lost its quorum, run `limitd recover` on the healthy node with the highest last entry. If no node is healthy: `mv %s %s`, %s, then join the others",
				replace(m.Resp), dir, away, restore)
		}
	}
	return fmt.Sprintf("If this node is the only one: `mv %s %s`, then %s. Otherwise, using the client address of another member: %s", dir, away, restore, replace("ADDRESS"))
}

// freeName is a name for the data directory to be moved to.
func (c Config) freeName() string {
	dir := filepath.Clean(c.DataDir)
	for n := 1; ; n++ {
		name := fmt.Sprintf("%s.damaged-%d", dir, n)
		if _, err := os.Lstat(name); err != nil {
			return name
		}
	}
}

// newestBackup is the newest saved snapshot in the data directory, once that is
// moved to away; FILE if there is none.
func (c Config) newestBackup(away string) string {
	saved, _ := osutil.Glob(filepath.Join(c.DataDir, backupsDir), "*.snapshot")
	if len(saved) == 0 {
		return "FILE"
	}
	newest := saved[len(saved)-1] // their names begin with the time
	return filepath.Join(away, backupsDir, filepath.Base(newest))
}
