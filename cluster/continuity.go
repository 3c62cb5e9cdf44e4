package cluster

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/logstore"
	"limitd/fsm"
	"limitd/snapshot"
)

// openLog opens and checks the log, and learns this node's Raft ID.
func (n *Node) openLog(dir string) (err error) {
	n.replica.Logs, err = logstore.Open(logstore.Options{
		Dir: dir, Kind: n.cfg.LogStore, NodeID: n.cfg.ID, Disk: n.disk, Logger: n.log, Hook: n.cfg.Write,
		OnEntry: n.samples.Record,
		OnConfiguration: func(index uint64, c raft.Configuration) {
			n.replica.Configs.NoteStored(n.replica.ServerID(), index, c.Servers)
		},
	})
	if err != nil {
		return err
	}
	n.replica.RaftID = n.replica.Logs.RaftID
	n.cache, err = raft.NewLogCache(cachedEntries, n.replica.Logs)
	return err
}

// openSnapshots opens the snapshot file.
func (n *Node) openSnapshots(dir string) error {
	s, err := snapshot.OpenStore(dir, n.snapshotOptions())
	if errors.Is(err, snapshot.ErrDamaged) {
		s, err = n.replaceSnapshot(err)
	}
	if err != nil {
		return err
	}
	n.replica.SetSnapshots(s)
	if rc, ok := s.Receipt(); ok {
		n.samples.Restore(rc)
	}
	n.replica.FSM = fsm.New(s)
	if n.cfg.SnapshotPortion > 0 {
		n.replica.FSM.SetPortion(n.cfg.SnapshotPortion)
	}
	return nil
}

func (n *Node) snapshotOptions() snapshot.Options {
	return snapshot.Options{
		Applied: n.replica.AppliedIndex, OnInstall: n.installed, Receipt: n.samples.Receipt, Progress: n.compactor.installMoved, Stopping: n.life.IsStopping,
		Note: n.replica.Logs.Note, Writes: func() uint8 { return n.formats.Writes().Stream },
	}
}

// replaceSnapshot sets a damaged snapshot file aside, if the log holds everything
// from the first entry on and can rebuild the state.
func (n *Node) replaceSnapshot(damage error) (*snapshot.Store, error) {
	first, err := n.replica.Logs.FirstIndex()
	if err != nil {
		return nil, err
	}
	if first != 1 {
		return nil, fmt.Errorf("%w; the log has been compacted, so the state cannot be rebuilt locally", damage)
	}
	aside, err := snapshot.SetAside(n.cfg.DataDir)
	if err != nil {
		return nil, errors.Join(damage, err)
	}
	n.log.Warn("moved a corrupt snapshot file aside; rebuilding the state from the log", "reason", damage, "file", aside)
	return snapshot.OpenStore(n.cfg.DataDir, n.snapshotOptions())
}

// loadFailed is called when raft could not load the snapshot. If that is because
// a record is damaged, the file is replaced, and nil says: try again.
func (n *Node) loadFailed(cause error) error {
	metas, err := n.replica.Snapshots().List()
	if err != nil || len(metas) == 0 {
		return cause
	}
	if err = n.readSnapshot(metas[0].ID); !errors.Is(err, snapshot.ErrDamaged) {
		return cause
	}
	if err := n.replica.Snapshots().Close(); err != nil {
		return err
	}
	s, err := n.replaceSnapshot(err)
	if err != nil {
		return err
	}
	n.replica.SetSnapshots(s)
	return s.SaveLocal()
}

// readSnapshot reads all records of the snapshot file.
func (n *Node) readSnapshot(id string) error {
	_, rc, err := n.replica.Snapshots().Open(id)
	if err != nil {
		return err
	}
	defer rc.Close()
	r, _ := snapshot.FromReader(rc)
	return r.Each(func(snapshot.Record) error { return nil })
}

// fitLog makes the log continue the snapshot at index and term. It returns the
// last index that the log had if it was deleted, else 0.
func (n *Node) fitLog(index, term uint64) (deleted uint64, err error) {
	first, err := n.replica.Logs.FirstIndex()
	if err != nil {
		return 0, err
	}
	last, err := n.replica.Logs.LastIndex()
	if err != nil {
		return 0, err
	}
	if index > 0 {
		defer n.replica.Logs.Term.Note(index, term) // after what is deleted
	}
	if ok, err := n.replica.Logs.Continues(n.replica.Snapshots().Path(), index, term); ok || err != nil {
		return 0, err
	}
	n.log.Info("deleting a log that does not continue the snapshot", "first", first, "last", last, "snapshot", index)
	n.replica.Logs.SetBase(index)
	return last, n.cache.DeleteRange(first, last)
}

// checkContinuity is what is done before raft starts. Raft itself would keep a
// log of another history beside the snapshot and send its entries to others, and
// panic over a gap.
func (n *Node) checkContinuity() error {
	if err := n.replica.Logs.CheckNote(n.replica.Snapshots().Path(), n.replica.Snapshots().Note()); err != nil {
		return err
	}
	m, _ := n.replica.Snapshots().Meta()
	if _, err := n.fitLog(m.Index, m.Term); err != nil {
		return err
	}
	if err := n.replica.Logs.BeginIncarnation(); err != nil {
		return err
	}
	if err := n.replica.Snapshots().SaveLocal(); err != nil {
		return err
	}
	return n.replica.FindConfiguration(m)
}

// installed is called when a snapshot of the leader has replaced the file, before
// raft knows. Raft remembers the end of its log: if that was above the snapshot
// and is deleted now, only a new process forgets it.
func (n *Node) installed(index, term uint64) error {
	deleted, err := n.fitLog(index, term)
	if err == nil && deleted > index {
		err = fmt.Errorf("an installed snapshot (entry %d) replaced a conflicting log (up to entry %d): restart the node", index, deleted)
	}
	if err != nil {
		n.life.Fatal(err)
	}
	return err
}
