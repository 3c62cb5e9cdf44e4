package logstore

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"

	"github.com/hashicorp/raft"

	"limitd/snapshot"
)

// StoreLogs appends the entries and updates the tally in one synced transaction.
func (b *boltStore) StoreLogs(logs []*raft.Log) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := *b.tally.Load()
	t.deletePending = 0
	sums := b.sums
	rows := make([]*raft.Log, 0, len(logs)+1) // writeLogs adds the tally record
	for _, l := range logs {
		if !t.canAppend(l.Index) {
			return fmt.Errorf("cannot append entry %d after entry %d", l.Index, t.last)
		}
		sum := entrySum(l)
		t.first = cmp.Or(t.first, l.Index)
		t.last = l.Index
		t.sum += uint64(sum)
		sums = append(sums, sum)
		rows = append(rows, &raft.Log{
			Index: l.Index, Term: l.Term, Type: l.Type, Data: l.Data,
			Extensions: binary.LittleEndian.AppendUint32(nil, sum),
		})
	}
	b.sums = sums
	return b.writeLogs(t, rows)
}

// canAppend reports whether the next entry may have this index.
func (t tally) canAppend(index uint64) bool {
	if index == 0 || index == tallyIndex {
		return false // reserved for "no entry" and for the tally record
	}
	if t.last == 0 {
		return true // an empty log starts wherever the snapshot ends
	}
	return index == t.last+1
}

// DeleteRange deletes the entries from lo to hi, inclusive, in two transactions. The first stores
// the new range in the tally, which makes the deletion take effect. The second removes every row
// beyond that end of the range, including any left by an earlier crash between the two.
func (b *boltStore) DeleteRange(lo, hi uint64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil {
		return b.err // b.sums may no longer match the tally
	}
	t := *b.tally.Load()
	lo = max(lo, t.first, 1)
	hi = min(hi, t.last)
	if lo > hi {
		return nil
	}
	from := lo - t.first
	to := hi - t.first + 1
	t.sum -= addSums(b.sums[from:to])

	firstRow := uint64(0)
	lastRow := uint64(tallyIndex - 1)
	switch {
	case lo == t.first && hi == t.last: // the whole log
		t.first = 0
		t.last = 0
		b.sums = nil
	case lo == t.first: // a prefix
		t.first = hi + 1
		b.sums = b.sums[to:]
		lastRow = hi
	case hi == t.last: // a suffix
		t.last = lo - 1
		b.sums = b.sums[:from]
		firstRow = lo
	default:
		return fmt.Errorf("cannot delete entries %d to %d from the middle of the log", lo, hi)
	}
	t.deletePending = 1
	if err := b.writeLogs(t, nil); err != nil {
		return err
	}
	snapshot.Failpoint("bolt.deleting")
	return b.commit(*b.tally.Load(), func() error { return b.db.DeleteRange(firstRow, lastRow) })
}

// SetValues merges values into the stable store in one synced transaction.
func (b *boltStore) SetValues(values Values) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	all, err := b.Values()
	if err != nil {
		return err
	}
	maps.Copy(all, values)
	return b.writeValues(all)
}

// writeValues commits the stable store's tally record, with all as its values.
func (b *boltStore) writeValues(all Values) error {
	t := *b.tally.Load()
	t.stableTx = b.txID + 1
	t.deletePending = 0
	record := tallyRecord{tally: t, values: all}
	return b.commit(t, func() error { return b.db.Set(tallyKey, record.encode()) })
}

// writeLogs commits rows together with t as the log's tally record.
func (b *boltStore) writeLogs(t tally, rows []*raft.Log) error {
	t.logTx = b.txID + 1
	record := &raft.Log{Index: tallyIndex, Type: raft.LogNoop, Data: tallyRecord{tally: t}.encode()}
	return b.commit(t, func() error { return b.db.StoreLogs(append(rows, record)) })
}

// commit calls write, which must commit exactly one transaction, and then publishes t to readers.
// After an error, every later commit fails too. The caller holds mu, unless b is not shared yet.
func (b *boltStore) commit(t tally, write func() error) error {
	if b.err != nil {
		return b.err
	}
	if err := write(); err != nil {
		b.err = err
		return err
	}
	b.txID++
	b.tally.Store(&t)
	return nil
}
