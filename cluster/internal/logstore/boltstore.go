package logstore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"limitd/internal/base/boltfile"
	"limitd/internal/base/osutil"
	"limitd/snapshot"
)

// tallyIndex is the log index of the log's record. It sorts last, so it shares the
// page that an append rewrites anyway.
const tallyIndex = math.MaxUint64

// logMmap is address space, not memory. While the file fits, a growing log never
// waits for its readers.
const logMmap = 16 << 30

var (
	// tallyKey holds the stable store's record. Format 2 reads this key first, so older
	// releases see the version and refuse the file as newer.
	tallyKey = []byte("Tally")

	errStalePage = errors.New("a page is missing or stale")
)

// boltStore adds corruption detection to raft-boltdb: a checksum in the Extensions of
// each entry, and a tally in each bucket.
type boltStore struct {
	db    *raftboltdb.BoltStore
	tally atomic.Pointer[tally]

	mu   sync.Mutex // serializes writes
	sums []uint32   // checksums of the entries, so that deleting need not read them
	txID uint64     // counted here: raft-boltdb commits one transaction per call
	err  error      // the first failed write, after which txID is unknown
}

func boltOptions(readOnly bool) *bbolt.Options {
	o := &bbolt.Options{Timeout: time.Second, ReadOnly: readOnly, FreelistType: bbolt.FreelistMapType, NoFreelistSync: true}
	if !readOnly {
		o.InitialMmapSize = osutil.MapSize(logMmap)
	}
	return o
}

func (b *boltStore) open(path string, readOnly bool) error {
	db, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: boltOptions(readOnly)})
	if err != nil {
		return err
	}
	if b.db = db; !readOnly {
		b.txID++ // raft-boltdb ensures that its buckets exist
	}
	return nil
}

// newBoltStore creates an empty store at path, replacing any file there.
func newBoltStore(path string) (*boltStore, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	b := &boltStore{txID: 1} // of a new bbolt file
	if err := b.open(path, false); err != nil {
		return nil, err
	}
	err := b.writeLogs(tally{}, nil)
	if err == nil {
		err = b.writeValues(nil)
	}
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// load reads both records and every entry, and checks that they belong to the file's
// newest transaction.
func (b *boltStore) load(file boltfile.Info) error {
	stable, err := b.stableRecord()
	if err != nil {
		return err
	}
	var l raft.Log
	if err := b.db.GetLog(tallyIndex, &l); err != nil {
		return fmt.Errorf("read the log's tally: %v", err)
	}
	log, err := decodeRecord(l.Data)
	if err != nil {
		return errors.New("the log's tally has a checksum mismatch") // the version is known by now
	}
	t := log.tally
	if stable.txID() > t.txID() {
		t = stable.tally
	}
	// Each open for writing commits an empty transaction, right after this check. Crashes
	// before the first write can leave any number of them.
	current := t.txID() <= file.TxID && (file.TxID <= t.txID()+t.pending || file.EmptyTx)
	if !current || t.logTx != log.logTx || t.stableTx != stable.stableTx {
		return fmt.Errorf("%w: the file is at transaction %d, the log at %d and the stable store at %d", errStalePage, file.TxID, log.logTx, stable.stableTx)
	}
	b.tally.Store(&t)
	b.txID = file.TxID
	for i := max(t.first, 1); i <= t.last; i++ {
		if err := b.GetLog(i, &l); errors.Is(err, raft.ErrLogNotFound) {
			return fmt.Errorf("entry %d is missing between %d and %d", i, t.first, t.last)
		} else if err != nil {
			return err
		}
		b.sums = append(b.sums, entrySum(&l))
	}
	if sum := total(b.sums); sum != t.sum {
		return fmt.Errorf("%w: the entries' checksums sum to %x, expected %x", errStalePage, sum, t.sum)
	}
	return nil
}

func total(sums []uint32) (n uint64) {
	for _, s := range sums {
		n += uint64(s)
	}
	return n
}

func (b *boltStore) Close() error                { return b.db.Close() }
func (b *boltStore) FirstIndex() (uint64, error) { return b.tally.Load().first, nil }
func (b *boltStore) LastIndex() (uint64, error)  { return b.tally.Load().last, nil }

func (b *boltStore) GetLog(index uint64, l *raft.Log) error {
	if t := b.tally.Load(); index < t.first || index > t.last {
		return raft.ErrLogNotFound
	}
	var row raft.Log
	if err := b.db.GetLog(index, &row); errors.Is(err, raft.ErrLogNotFound) {
		return err
	} else if err != nil {
		return fmt.Errorf("entry %d: %w", index, err)
	}
	*l = raft.Log{Index: index, Term: row.Term, Type: row.Type, Data: row.Data}
	if len(row.Extensions) != 4 || rowSum(row.Extensions) != uint64(entrySum(l)) {
		return fmt.Errorf("entry %d: checksum mismatch", index)
	}
	return nil
}

func (b *boltStore) StoreLogs(logs []*raft.Log) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	t, sums := *b.tally.Load(), b.sums
	t.pending = 0
	rows := make([]*raft.Log, 0, len(logs)+1)
	for _, l := range logs {
		if l.Index == 0 || l.Index == tallyIndex || t.last != 0 && l.Index != t.last+1 {
			return fmt.Errorf("cannot append entry %d after entry %d", l.Index, t.last)
		}
		sum := entrySum(l)
		t.first, t.last, t.sum = cmp.Or(t.first, l.Index), l.Index, t.sum+uint64(sum)
		sums = append(sums, sum)
		rows = append(rows, &raft.Log{Index: l.Index, Term: l.Term, Type: l.Type, Data: l.Data, Extensions: binary.LittleEndian.AppendUint32(nil, sum)})
	}
	b.sums = sums
	return b.writeLogs(t, rows)
}

// DeleteRange first commits the new bounds and then deletes every row beyond them on
// that side, including any that a crash between the two steps left earlier.
func (b *boltStore) DeleteRange(lo, hi uint64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := *b.tally.Load()
	if lo, hi = max(lo, t.first, 1), min(hi, t.last); lo > hi || b.err != nil {
		return b.err
	}
	from, to := lo-t.first, hi-t.first+1
	t.sum -= total(b.sums[from:to])
	switch {
	case lo == t.first && hi == t.last:
		t.first, t.last, b.sums = 0, 0, nil
		lo, hi = 0, tallyIndex-1
	case lo == t.first:
		t.first, b.sums, lo = hi+1, b.sums[to:], 0
	case hi == t.last:
		t.last, b.sums, hi = lo-1, b.sums[:from], tallyIndex-1
	default:
		return fmt.Errorf("cannot delete entries %d to %d from the middle of the log", lo, hi)
	}
	t.pending = 1
	if err := b.writeLogs(t, nil); err != nil {
		return err
	}
	snapshot.Failpoint("bolt.deleting")
	return b.commit(*b.tally.Load(), func() error { return b.db.DeleteRange(lo, hi) })
}

func (b *boltStore) stableRecord() (record, error) {
	v, err := b.db.Get(tallyKey)
	if err != nil {
		return record{}, fmt.Errorf("read the stable store: %w", err)
	}
	return decodeRecord(v)
}

func (b *boltStore) Values() (Values, error) {
	r, err := b.stableRecord()
	return r.values, err
}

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

func (b *boltStore) writeValues(all Values) error {
	t := *b.tally.Load()
	t.stableTx, t.pending = b.txID+1, 0
	return b.commit(t, func() error { return b.db.Set(tallyKey, record{t, all}.encode()) })
}

func (b *boltStore) writeLogs(t tally, rows []*raft.Log) error {
	t.logTx = b.txID + 1
	last := &raft.Log{Index: tallyIndex, Type: raft.LogNoop, Data: record{tally: t}.encode()}
	return b.commit(t, func() error { return b.db.StoreLogs(append(rows, last)) })
}

// commit runs one transaction, after which t describes the file.
func (b *boltStore) commit(t tally, tx func() error) error {
	if b.err == nil {
		b.err = tx()
	}
	if b.err != nil {
		return b.err
	}
	b.txID++
	b.tally.Store(&t)
	return nil
}
