package state

import "limitd/internal/store/txn"

// Timing says when the answer of a decided call may leave.
type Timing uint8

const (
	AfterCommit Timing = iota // the call is synchronous
	Early                     // at once
	OverAmount                // after the commit, because too much of a limit is uncommitted
)

// At most 1/uncommittedShare of a limit may be uncommitted, or one charge if that is more.
const uncommittedShare = 100

// Synchronously makes the answer of the present call wait for the commit.
func (tx *Tx) Synchronously() { tx.Timing = AfterCommit }

// Uncommitted reports whether a stored answer may yet be lost. If so, the present call, which
// repeats that answer, waits for the commit, because the first call may be waiting for it too.
func (tx *Tx) Uncommitted(k txn.Key, subkey []byte) bool {
	changed := tx.Changed(k, subkey)
	if changed {
		tx.Synchronously()
	}
	return changed
}

// CountUncommitted counts a charge of an asynchronous call against the bound on the uncommitted
// units of a limit of that size.
func (tx *Tx) CountUncommitted(k txn.Key, subkey []byte, cost, size int64) {
	if tx.Timing == AfterCommit {
		return
	}
	if cost < 0 {
		tx.Synchronously()
		return
	}
	if before := tx.Tally(k, subkey, cost); before > 0 && cost > size/uncommittedShare-before {
		tx.Timing = OverAmount
	}
}
