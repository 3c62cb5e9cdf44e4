// Package state is the transaction in which calls are decided: the records at one cluster time
// and feature level, the bounds on memory and disk, and savepoints.
//
// Writes return errors. Reads do not: a record that cannot be decoded reads as its zero value and
// is noted, and every later write of the call fails with [Unreadable].
//
// # Terms
//
//   - A write's [Class] says how much of the reserved memory it may use.
//   - A call's [Timing] says whether its answer waits for the commit of its entry.
//   - A transaction is stacked on another if it sees that one's writes before they are applied.
//   - A barrier is a call that changes more than records, such as a flush or administration.
//     Nothing is stacked on its transaction.
//   - The entry version is the cluster's feature level: the newest format that all members read.
//   - Work is an estimate of processing time. It bounds a round without a clock.
//   - A [Fallback] decides checks on one node's private table while the cluster cannot.
package state

import (
	"maps"
	"time"

	"limitd/fsm"
	"limitd/internal/store/data"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
)

// Config holds the bounds of a node. The fields are those of limiter.Config.
type Config struct {
	Node             string
	MaxMemory        int64
	MaxLogEntries    int
	MaxRecordsPerKey int
	MaxIDs           int
	IDTTL            time.Duration
	DiskLow          func() bool
	OwnDiskLow       func() bool

	Parse record.ParseLimit
}

// Tx is a transaction. It can be begun any number of times. Writing through the embedded Txn
// skips the checks of memory, disk and unreadable records.
type Tx struct {
	txn.Txn
	Config   *Config
	Table    *fsm.Table
	Turn     fsm.Turn // the header of its entry; if it is read-only, only a regional admission sets Version
	Now      int64    // cluster time
	Offset   int64    // of the calendar
	Fallback Fallback

	Timing     Timing // of the present call
	Barrier    bool   // a call has administered or flushed: no later one is answered early
	NeedsEntry bool   // an answer waits for an entry, even if that has no effects
	Listed     int    // records decoded for listings, and similar work
	Scratch    []byte // room for a value that is about to be written

	// A rollback restores Final and Pending.
	Final   []fsm.Effect // effects on the whole table; they follow the writes, and end the round
	Pending Pending

	// The IDs and holds that the transaction has added. A rollback does not lower them.
	NewIDs, NewHolds PerOwner

	added      int64  // bytes of records, which the table does not count yet
	tags       uint64 // handed out
	rollbacks  int
	unreadable error
	db         *data.DB
}

// Pending counts what a transaction has written, where the table cannot say so yet.
type Pending struct {
	Overrides, Signals, Bans, Grants int

	Unrecorded int64 // units of the present call that no total had room for
}

// PerOwner counts records by the user whose quota they use.
type PerOwner map[uint64]int

func (p PerOwner) subtract(counts PerOwner) {
	for owner, n := range counts {
		p[owner] -= n
		if p[owner] == 0 {
			delete(p, owner)
		}
	}
}

// Fallback is set while a transaction decides a check under on_error = "local". Its table is then
// private to the node, and has only counters and IDs.
type Fallback struct {
	Applied *Tx   // reads the node's applied state; nil in any other transaction
	Voters  int64 // each limit is divided by this number
}

// InFallback reports whether the transaction has a [Fallback].
func (tx *Tx) InFallback() bool { return tx.Fallback.Applied != nil }

// System returns the transaction that has the policy document, overrides, bans and signals.
// Outside a fallback, that is tx itself.
func (tx *Tx) System() *Tx {
	if tx.InFallback() {
		return tx.Fallback.Applied
	}
	return tx
}

// Begin starts a transaction that writes, on the applied state of f.
func (tx *Tx) Begin(f *fsm.FSM, turn fsm.Turn) {
	tx.Table = f.Table()
	tx.Turn = turn
	tx.Now = turn.At
	tx.Offset = f.State().Offset
	tx.Timing = AfterCommit
	tx.Barrier = false
	tx.NeedsEntry = false
	tx.Listed = 0
	tx.Fallback = Fallback{}
	tx.Final = nil
	tx.Pending = Pending{}
	if tx.NewIDs == nil {
		tx.NewIDs = PerOwner{}
		tx.NewHolds = PerOwner{}
	}
	clear(tx.NewIDs)
	clear(tx.NewHolds)
	tx.added = 0
	tx.tags = 0
	tx.Txn.Begin(tx.Table, tx.Now)
}

// BeginReadOnly starts a transaction that refuses writes.
func (tx *Tx) BeginReadOnly(table *fsm.Table, now, offset int64) {
	tx.Table = table
	tx.Now = now
	tx.Offset = offset
	tx.unreadable = nil
	tx.Txn.BeginReadOnly(table, now)
}

// Bounds on [Tx.TotalWork].
const (
	RoundWork = 1 << 18       // after which a round takes no further call
	CallWork  = 4 * RoundWork // of one transaction or one call on many keys, which nothing can interrupt
)

// TotalWork estimates the processing so far, in the units of [txn.Txn.Work].
func (tx *Tx) TotalWork() int { return tx.Work() + 16*tx.Listed }

// Stack makes a transaction that has just begun see the writes of below, whose entry is in flight.
func (tx *Tx) Stack(below *Tx) {
	tx.BeginAbove(&below.Txn, below.Turn.Base)
	tx.Table = below.Table
	tx.tags = below.tags
	tx.added = below.added
	maps.Copy(tx.NewIDs, below.NewIDs)
	maps.Copy(tx.NewHolds, below.NewHolds)
}

// Unstack continues the transaction on the table, which now holds the writes of below.
func (tx *Tx) Unstack(below *Tx, turn fsm.Turn) {
	tx.Detach()
	tx.Turn.Base = turn.Base
	tx.Turn.Version = turn.Version
	tx.added -= below.added
	tx.NewIDs.subtract(below.NewIDs)
	tx.NewHolds.subtract(below.NewHolds)
}

// Advance moves the time of further calls, and of the entry, forward to now.
func (tx *Tx) Advance(now int64) {
	tx.Now = now
	tx.Turn.At = now
	tx.Txn.Advance(now)
}

// Date is the present time of the calendar.
func (tx *Tx) Date() int64 { return tx.Now + tx.Offset }

// Legacy reports whether some member may not read the record formats of entry version 3.
func (tx *Tx) Legacy() bool { return tx.Turn.Version < fsm.VersionTxn }

// HasLedger reports whether all members read the record formats of entry version 5.
func (tx *Tx) HasLedger() bool { return tx.Turn.Version >= fsm.VersionLedger }

// NewTag returns a tag that no other charge has, in any transaction of any leader.
func (tx *Tx) NewTag() uint64 {
	tx.tags++
	return max(1, (uint64(tx.Now)+tx.Turn.Base*0x9e3779b97f4a7c15+tx.tags*0xc2b2ae3d27d4eb4f)&(1<<63-1))
}

// MayHave reports whether a namespace that only administration adds to may have records.
func (tx *Tx) MayHave(ns uint8) bool { return tx.Barrier || tx.Table.Len(ns) > 0 }

// Records counts the live records of a key.
func (tx *Tx) Records(k txn.Key) (n int) {
	tx.Range(k, func([]byte, txn.Value) { n++ })
	return n
}

// Load reads a record. Its value is zero if it is absent, and then the expiry is 0. Slices in the
// value are valid until the transaction is used again.
func Load[T any](tx *Tx, k txn.Key, subkey []byte, decode func([]byte) (T, error)) (v T, expiry int64) {
	b, expiry, found := tx.Get(k, subkey)
	if !found {
		return v, 0
	}
	v, err := decode(b)
	tx.Decoded(err)
	return v, expiry
}

// LoadSystem is [Load] for a record of [Tx.System].
func LoadSystem[T any](tx *Tx, ns uint8, key, subkey []byte, decode func([]byte) (T, error)) (v T, expiry int64) {
	system := tx.System()
	b, expiry, found := system.Get(system.Key(ns, key), subkey)
	if !found {
		return v, 0
	}
	v, err := decode(b)
	tx.Decoded(err)
	return v, expiry
}

// Unreadable is the error of a record that this release cannot decode.
type Unreadable struct{ error }

func (u Unreadable) Unwrap() error { return u.error }

// Decoded notes a decoder's error, which fails the present call. It ignores nil.
func (tx *Tx) Decoded(err error) {
	if err != nil {
		tx.unreadable = Unreadable{err}
	}
}

// Err returns an [Unreadable] if the present call has met such a record.
func (tx *Tx) Err() error { return tx.unreadable }

// EndCall forgets the unreadable records of a call.
func (tx *Tx) EndCall() { tx.unreadable = nil }
