package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/env"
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
		return mended{err, advice(n.cfg).mending()}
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

// advice writes the repair instructions for a node with this configuration.
type advice Config

func (c advice) self() Member {
	m, _ := env.FindMember(c.Members, c.ID)
	return m
}

// mending is what to type when the data directory of this node cannot be trusted
// any more.
func (c advice) mending() string {
	free := c.freeName()
	dir, away := osutil.ShellQuote(c.DataDir), osutil.ShellQuote(free)
	restore := fmt.Sprintf("`limitd snapshot restore %s --data-dir %s --node %s --peer-listen %s`", osutil.ShellQuote(c.newestBackup(free)), dir, c.ID, c.self().Peer)
	if c.LogStore != "" && c.LogStore != NewStore {
		restore = strings.TrimSuffix(restore, "`") + " --log-store " + c.LogStore + "`"
	}
	move := fmt.Sprintf("`mv %s %s`", dir, away)
	if c.Discover != nil {
		return fmt.Sprintf("To replace this node: %s and start it as before, or replace its machine. If the cluster has lost its quorum, see `limitd cluster recover`", move)
	}
	if len(c.Members) == 1 {
		return fmt.Sprintf("If this node is the only one: %s, then %s. Otherwise, using the client address of another member: %s", move, restore, c.replaceThrough("ADDRESS", move))
	}
	return fmt.Sprintf("To replace this node: %s. If the cluster has lost its quorum, keep the healthy nodes running and see `limitd cluster recover`. If no node is healthy: %s, %s, then join the others",
		c.replacement(move), move, restore)
}

// replacement is how a node that lists other members comes back with an empty directory.
func (c advice) replacement(move string) string {
	const placeholder = " (ADDRESS is the client address of a healthy member)"
	if c.AutoJoin && c.Join == nil {
		if self := c.self(); self.Renumbered() { // an empty node would get another ID, and replace nobody
			return fmt.Sprintf("`limitd cluster remove %s --addr ADDRESS`, %s, and start it with a new name in --peers, as in NAME=%s", c.ID, move, self.Peer) + placeholder
		}
		return move + ", and start it as before"
	}
	for _, m := range c.Members {
		if m.ID != c.ID && m.Resp != "" {
			return c.replaceThrough(m.Resp, move) + " (or another healthy member)"
		}
	}
	return c.replaceThrough("ADDRESS", move) + placeholder
}

func (c advice) replaceThrough(member, move string) string {
	return fmt.Sprintf("`limitd cluster remove %s --addr %s`, %s, and start this node with `--join %s`", c.ID, member, move, member)
}

// freeName is a name for the data directory to be moved to.
func (c advice) freeName() string {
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
func (c advice) newestBackup(away string) string {
	saved, _ := osutil.Glob(filepath.Join(c.DataDir, backupsDir), "*.snapshot")
	if len(saved) == 0 {
		return "FILE"
	}
	newest := saved[len(saved)-1] // their names begin with the time
	return filepath.Join(away, backupsDir, filepath.Base(newest))
}
