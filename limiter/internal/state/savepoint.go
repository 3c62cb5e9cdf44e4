package state

import "limitd/internal/store/txn"

// Savepoint is a point to which a transaction can be rolled back.
type Savepoint struct {
	writes  txn.Savepoint
	added   int64
	final   int
	pending Pending
}

// Savepoint opens one. End it with Release or Rollback, innermost first.
func (tx *Tx) Savepoint() Savepoint {
	return Savepoint{writes: tx.Txn.Savepoint(), added: tx.added, final: len(tx.Final), pending: tx.Pending}
}

// Rollback discards the writes since sp, and frees their memory.
func (tx *Tx) Rollback(sp Savepoint) {
	tx.Txn.Rollback(sp.writes)
	tx.added = sp.added
	tx.Final = tx.Final[:sp.final]
	tx.Pending = sp.pending
	tx.rollbacks++
}

// Rollbacks changes with every rollback. It tells a cache that its record may have been discarded.
func (tx *Tx) Rollbacks() int { return tx.rollbacks }

// Atomically runs fn. If fn fails, or the call has met an unreadable record, it discards the
// writes of fn and returns that error.
func (tx *Tx) Atomically(fn func() error) error {
	sp := tx.Savepoint()
	err := fn()
	if err == nil {
		err = tx.unreadable
	}
	if err != nil {
		tx.Rollback(sp)
		return err
	}
	tx.Release()
	return nil
}

// Try is Atomically for writes that the call can do without. It reports whether they were kept.
func (tx *Tx) Try(fn func() error) bool { return tx.Atomically(fn) == nil }
