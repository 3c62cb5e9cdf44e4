package state

import (
	"errors"

	"limitd/internal/store/txn"
)

// Store writes a record within the bounds on memory and disk.
func (tx *Tx) Store(class Class, k txn.Key, subkey, value []byte, expiry int64) error {
	if tx.unreadable != nil {
		return tx.unreadable
	}
	size := 0
	tx.View(k, subkey, func(v txn.Value) { size = v.Len() })
	grown := len(value) - size
	isNew := size == 0 && expiry > tx.Now
	if isNew {
		grown += len(subkey)
	}
	if err := tx.Room(class, k, grown, isNew); err != nil {
		return err
	}
	return tx.Put(k, subkey, value, expiry)
}

// StoreUnbounded is Store without the bounds. It is for a small record that exists, or that belongs to
// one that does: refusing it would stop counting for a caller who is already known.
func (tx *Tx) StoreUnbounded(k txn.Key, subkey, value []byte, expiry int64) error {
	if tx.unreadable != nil {
		return tx.unreadable
	}
	return tx.Put(k, subkey, value, expiry)
}

// StoreBeside is Store, without the bounds if the key already has a record.
func (tx *Tx) StoreBeside(class Class, k txn.Key, subkey, value []byte, expiry int64) error {
	err := tx.Store(class, k, subkey, value, expiry)
	if _, full := errors.AsType[NoRoom](err); full && tx.Records(k) > 0 {
		return tx.StoreUnbounded(k, subkey, value, expiry)
	}
	return err
}

// Remove deletes a record.
func (tx *Tx) Remove(k txn.Key, subkey []byte) error {
	if tx.unreadable != nil {
		return tx.unreadable
	}
	return tx.Delete(k, subkey)
}

// Savepoint is a point to which a transaction can be rolled back.
type Savepoint struct {
	writes txn.Savepoint
	added  int64
}

// Savepoint opens one. End it with Release or Rollback, innermost first.
func (tx *Tx) Savepoint() Savepoint { return Savepoint{tx.Txn.Savepoint(), tx.added} }

// Rollback discards the writes since sp, and frees their memory.
func (tx *Tx) Rollback(sp Savepoint) {
	tx.Txn.Rollback(sp.writes)
	tx.added = sp.added
}
