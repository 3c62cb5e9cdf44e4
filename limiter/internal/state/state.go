// Package state is the transaction in which calls are decided: the records at one cluster time
// and feature level, the bounds on memory and disk, and savepoints.
//
// Writes return errors. Reads do not: a record that cannot be decoded reads as its zero value and
// is noted, and every later write of the call fails with [Unreadable].
package state

import (
	"limitd/fsm"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
)

// Config holds the bounds of a node. The fields are those of limiter.Config.
type Config struct {
	Node             string
	MaxMemory        int64
	MaxLogEntries    int
	MaxRecordsPerKey int
	DiskLow          func() bool
	OwnDiskLow       func() bool

	Parse record.ParseLimit
}

// Tx is a transaction. It can be begun any number of times. The writes of the embedded Txn
// ignore the bounds and the unreadable records.
type Tx struct {
	txn.Txn
	Config *Config
	Table  *fsm.Table
	Turn   fsm.Turn // what its entry is decided on; zero if it is read-only
	Now    int64    // cluster time
	Offset int64    // of the calendar

	Timing  Timing // of the present call
	Barrier bool   // a call has administered or flushed: no later one is answered early
	Listed  int    // records decoded for listings, and similar work
	Scratch []byte // room for a value that is about to be written

	added      int64  // bytes of records, which the table does not count yet
	tags       uint64 // handed out
	unreadable error
}

// Begin starts a transaction that writes, on the applied state of f.
func (tx *Tx) Begin(f *fsm.FSM, turn fsm.Turn) {
	tx.Table = f.Table()
	tx.Turn = turn
	tx.Now = turn.At
	tx.Offset = f.State().Offset
	tx.Timing = AfterCommit
	tx.Barrier = false
	tx.Listed = 0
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

// Stack makes a transaction that has just begun see the writes of below, whose entry is in flight.
func (tx *Tx) Stack(below *Tx) {
	tx.BeginAbove(&below.Txn, below.Turn.Base)
	tx.Table = below.Table
	tx.tags = below.tags
	tx.added = below.added
}

// Unstack continues the transaction on the table, which now holds the writes of below.
func (tx *Tx) Unstack(below *Tx, turn fsm.Turn) {
	tx.Detach()
	tx.Turn.Base = turn.Base
	tx.Turn.Version = turn.Version
	tx.added -= below.added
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

// Unreadable is the error of a record that this release cannot decode.
type Unreadable struct{ error }

func (u Unreadable) Unwrap() error { return u.error }

// Decoded takes the error of a decoder, which may be nil.
func (tx *Tx) Decoded(err error) {
	if err != nil {
		tx.unreadable = Unreadable{err}
	}
}

// Err returns an [Unreadable] if the present call has met such a record.
func (tx *Tx) Err() error { return tx.unreadable }

// EndCall forgets the unreadable records of a call.
func (tx *Tx) EndCall() { tx.unreadable = nil }
