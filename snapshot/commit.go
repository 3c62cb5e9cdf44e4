package snapshot

import (
	"bytes"
	"fmt"
	"slices"

	bolt "go.etcd.io/bbolt"
)

// comparisonsPerStep is how many comparisons Sort makes between calls of Options.Progress.
const comparisonsPerStep = 4096

// Add writes a portion of a local snapshot's changes to a temporary file, for a snapshot that has
// too many to pass to Commit at once. Names must strictly ascend within each portion, and then also
// within the records passed to Commit.
//
// Add does not retain records or change the stored snapshot, so it may be called long before Commit.
// After an error, none of the portion has been added.
func (k *Sink) Add(records []Record) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.kind != kindUndecided || k.closed {
		return fmt.Errorf("snapshot %s: the sink is already in use", k.ID())
	}
	if err := k.spill(records); err != nil {
		return fmt.Errorf("snapshot %s: %w", k.ID(), err)
	}
	Failpoint("rebuild.added")
	return nil
}

// Sort sorts records by name, and calls Rest at intervals.
func (k *Sink) Sort(records []Record) {
	compared := 0
	slices.SortFunc(records, func(a, b Record) int {
		compared++
		if compared%comparisonsPerStep == 0 {
			k.Rest()
		}
		return bytes.Compare(a.Name, b.Name)
	})
}

// Rest reports that a local snapshot has made progress, and may pause briefly; see [Options].Progress.
func (k *Sink) Rest() { k.s.progress() }

// spill writes records as a new run. The caller holds k.mu.
func (k *Sink) spill(records []Record) (err error) {
	if err := k.s.checkNotStopping(); err != nil {
		return err
	}
	if k.runs == nil {
		k.runs, err = newRunFile(k.s.dir)
		if err != nil {
			return err
		}
	}
	err = k.runs.add(records, k.s)
	k.s.stopAfterDiskError(err)
	return err
}

// Added calls fn with the name of every record that Add accepted, and of any that Commit wrote to a
// run. If the snapshot was not written, the state machine uses it to mark those records as changed
// again. Call it before Release. A name is valid only during the call. Errors come from reading the
// runs or from fn.
func (k *Sink) Added(fn func(name []byte) error) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.runs == nil {
		return nil
	}
	return k.runs.names(fn)
}

// Commit writes a local snapshot, for FSMSnapshot.Persist. records, after those passed to Add, are
// the changes since the previous snapshot. They are stored atomically with h and the newest local
// data, and are durable if Commit returns nil.
//
// Records in name order are written fastest. They apply as follows:
//
//   - Of two records with the same name, the later one wins.
//   - A record that is Deleted, or expired at h.T, is removed.
//   - A Deleted record with an empty name removes all records. One whose name is just a namespace
//     byte removes that namespace. Later records in the slice are still written. If Add was used,
//     such a bulk deletion removes only what earlier snapshots wrote.
//
// If the stored snapshot has a higher index, Commit writes nothing and returns ErrSuperseded. With
// the same index it writes again.
//
// The caller must call Release, whatever Commit returns. Until then all other snapshots wait.
func (k *Sink) Commit(h Header, records []Record) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.kind != kindUndecided || k.closed {
		return fmt.Errorf("snapshot %s: the sink is already in use", k.ID())
	}
	k.kind = kindLocal
	k.s.snapshotMu.Lock()
	k.holdsSnapshotMu = true
	k.meta.Header = h
	k.err = k.commit(records)
	return k.err
}

// commit chooses between an update in place and a rebuild. The caller holds k.mu and snapshotMu.
func (k *Sink) commit(records []Record) error {
	if err := k.s.checkNotSuperseded(&k.meta); err != nil {
		return err
	}
	rebuild, err := k.shouldRebuild(records)
	if err != nil {
		return fmt.Errorf("snapshot %s: %w", k.ID(), err)
	}
	if !rebuild {
		return k.s.updateInPlace(&k.meta, records)
	}
	if err := k.spill(records); err != nil {
		return fmt.Errorf("snapshot %s: %w", k.ID(), err)
	}
	if err := k.s.rebuild(&k.meta, k.runs); err != nil {
		return fmt.Errorf("snapshot %s: %w", k.ID(), err)
	}
	Failpoint("rebuild.done")
	return nil
}

// checkNotSuperseded returns ErrSuperseded if the stored snapshot has a higher index than m.
func (s *Store) checkNotSuperseded(m *fileMeta) error {
	old, _ := s.Meta()
	if m.Index < old.Index {
		return fmt.Errorf("snapshot %s: %w, %s", m.id(), ErrSuperseded, old.id())
	}
	return nil
}

// updateInPlace writes the changes, m and the local data to the current file in one synced
// transaction. It sets m's tally and version. The caller holds snapshotMu.
func (s *Store) updateInPlace(m *fileMeta, records []Record) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	local := s.newestLocal()
	version := s.writeVersion()
	Failpoint("commit.begin")
	err := s.write(func(tx *bolt.Tx) error {
		old, err := readMeta(s.Path(), tx)
		if err != nil {
			return err
		}
		m.tally = old.tally
		m.version = version
		w := recordWriter{path: s.Path(), bucket: tx.Bucket(bucketRecords), meta: m}
		for i := range records {
			if err := w.put(&records[i]); err != nil {
				return err
			}
		}
		if err := putMetaAndLocal(tx, *m, local); err != nil {
			return err
		}
		Failpoint("commit.put")
		return nil
	})
	if err != nil {
		return fmt.Errorf("snapshot %s: %w", m.id(), err)
	}
	Failpoint("commit.done")
	s.mu.Lock()
	defer s.mu.Unlock()
	s.meta = *m
	s.local = local
	return nil
}

// Release ends a local snapshot: it lets other snapshots proceed, and frees the runs. The state
// machine calls it once it has recorded whether the file holds its snapshot. It may be called at any
// time, and more than once.
func (k *Sink) Release() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.holdsSnapshotMu {
		k.holdsSnapshotMu = false
		k.s.snapshotMu.Unlock()
	}
	if k.runs != nil {
		k.s.shrinkAndClose(k.runs.f)
		k.runs = nil
	}
}
