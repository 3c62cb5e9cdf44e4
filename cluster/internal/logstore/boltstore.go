package logstore

import (
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"limitd/internal/base/boltfile"
	"limitd/internal/base/osutil"
)

// tallyIndex is the log index under which the log's tallyRecord is stored. It sorts last, so it
// shares the page that an append rewrites anyway.
const tallyIndex = math.MaxUint64

// logMmap is the size of the file's mapping, which takes address space but no memory. While the file
// fits, bbolt need not remap it, so a write never waits for readers.
const logMmap = 16 << 30

var (
	// tallyKey holds the stable store's tallyRecord. Releases that write format 2 read this key
	// first, so they see the version and refuse the file as newer.
	tallyKey = []byte("Tally")

	errStalePage = errors.New("a page is missing or stale")
)

// boltStore is a Backend that adds corruption detection to raft-boltdb: a checksum in the Extensions
// of each entry, and a tally in each bucket. Its writing methods are in boltwrite.go.
type boltStore struct {
	db    *raftboltdb.BoltStore
	tally atomic.Pointer[tally] // as of the last commit

	mu   sync.Mutex // serializes writes and guards the fields below
	sums []uint32   // checksums of the entries from tally.first on, so that deleting need not read them
	txID uint64     // the last transaction; raft-boltdb hides it, but commits one per call
	err  error      // the first failed write, after which txID is unknown
}

func boltOptions(readOnly bool) *bbolt.Options {
	o := &bbolt.Options{Timeout: time.Second, ReadOnly: readOnly, FreelistType: bbolt.FreelistMapType, NoFreelistSync: true}
	if !readOnly {
		o.InitialMmapSize = osutil.MapSize(logMmap)
	}
	return o
}

// open opens or reopens the file, without verifying it.
func (b *boltStore) open(path string, readOnly bool) error {
	db, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: boltOptions(readOnly)})
	if err != nil {
		return err
	}
	b.db = db
	if !readOnly {
		b.txID++ // raft-boltdb has committed a transaction to ensure that its buckets exist
	}
	return nil
}

// newBoltStore creates an empty store at path, replacing any file there, and leaves it open for
// writing. The file is synced, but its directory is not.
func newBoltStore(path string) (*boltStore, error) {
	if err := removeIfExists(path); err != nil {
		return nil, err
	}
	b := &boltStore{txID: 1} // a new bbolt file starts at transaction 1
	if err := b.open(path, false); err != nil {
		return nil, err
	}
	if err := b.writeLogs(tally{}, nil); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	if err := b.writeValues(nil); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// load initializes b from an existing file. It reads both tally records and every entry, and
// returns an error unless they all reflect the file's newest transaction.
func (b *boltStore) load(file boltfile.Info) error {
	stable, err := b.stableRecord()
	if err != nil {
		return err
	}
	log, err := b.logRecord()
	if err != nil {
		return err
	}
	newest := log.tally
	if stable.txID() > newest.txID() {
		newest = stable.tally
	}
	// The newer record says when the other one was written, and so reveals a stale copy of it.
	recordsAgree := newest.logTx == log.logTx && newest.stableTx == stable.stableTx
	if !recordsAgree || !newest.isCurrent(file) {
		return fmt.Errorf("%w: the file is at transaction %d, the log at %d and the stable store at %d", errStalePage, file.TxID, log.logTx, stable.stableTx)
	}
	b.tally.Store(&newest)
	b.txID = file.TxID
	return b.loadSums(newest)
}

// isCurrent reports whether t can be the last tally that was written to the file.
func (t tally) isCurrent(file boltfile.Info) bool {
	if file.TxID < t.txID() {
		return false // bbolt's meta page is older than the tally
	}
	if file.TxID <= t.txID()+t.deletePending {
		return true // the last transaction wrote t, or is the deletion that t announced
	}
	// Each open for writing commits an empty transaction, after the file has passed this check.
	// Crashes before the first write can leave any number of them.
	return file.EmptyTx
}

// loadSums verifies every entry in t's range, fills b.sums, and compares their total with t.
func (b *boltStore) loadSums(t tally) error {
	var l raft.Log
	for i := max(t.first, 1); i <= t.last; i++ {
		err := b.GetLog(i, &l)
		if errors.Is(err, raft.ErrLogNotFound) {
			return fmt.Errorf("entry %d is missing between %d and %d", i, t.first, t.last)
		}
		if err != nil {
			return err
		}
		b.sums = append(b.sums, entrySum(&l))
	}
	sum := addSums(b.sums)
	if sum != t.sum {
		return fmt.Errorf("%w: the entries' checksums sum to %x, expected %x", errStalePage, sum, t.sum)
	}
	return nil
}

func addSums(sums []uint32) (n uint64) {
	for _, s := range sums {
		n += uint64(s)
	}
	return n
}

// stableRecord reads and verifies the stable store's tally record.
func (b *boltStore) stableRecord() (tallyRecord, error) {
	v, err := b.db.Get(tallyKey)
	if err != nil {
		return tallyRecord{}, fmt.Errorf("read the stable store: %w", err)
	}
	return decodeTallyRecord(v)
}

// logRecord reads and verifies the log's tally record. The caller has checked the file's version
// with stableRecord, so an unknown version here is corruption too.
func (b *boltStore) logRecord() (tallyRecord, error) {
	var l raft.Log
	if err := b.db.GetLog(tallyIndex, &l); err != nil {
		return tallyRecord{}, fmt.Errorf("read the log's tally: %v", err)
	}
	r, err := decodeTallyRecord(l.Data)
	if err != nil {
		return tallyRecord{}, errors.New("the log's tally has a checksum mismatch")
	}
	return r, nil
}

func (b *boltStore) Close() error                { return b.db.Close() }
func (b *boltStore) FirstIndex() (uint64, error) { return b.tally.Load().first, nil }
func (b *boltStore) LastIndex() (uint64, error)  { return b.tally.Load().last, nil }

func (b *boltStore) GetLog(index uint64, l *raft.Log) error {
	t := b.tally.Load()
	if index < t.first || index > t.last {
		return raft.ErrLogNotFound // even if an unfinished deletion has left the row
	}
	var row raft.Log
	err := b.db.GetLog(index, &row)
	if errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if err != nil {
		return fmt.Errorf("entry %d: %w", index, err)
	}
	*l = raft.Log{Index: index, Term: row.Term, Type: row.Type, Data: row.Data}
	if len(row.Extensions) != crc32.Size || trailingSum(row.Extensions) != uint64(entrySum(l)) {
		return fmt.Errorf("entry %d: checksum mismatch", index)
	}
	return nil
}

func (b *boltStore) Values() (Values, error) {
	r, err := b.stableRecord()
	return r.values, err
}
