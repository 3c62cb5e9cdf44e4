package state

import (
	"errors"

	"limitd/internal/store/data"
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

// StoreUnbounded is Store without the bounds, and unlike the class Unbounded it does not count the
// bytes either. It is for a small record that exists, or that belongs to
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

// RunData runs a Redis data command in a namespace, within the bounds on memory and disk.
func (tx *Tx) RunData(ns uint8, cmd *data.Command, args [][]byte) data.Reply {
	if tx.db == nil {
		tx.db = &data.DB{Host: (*dataHost)(tx), Tx: &tx.Txn}
	}
	tx.db.NS = ns
	tx.db.Offset = tx.Offset
	tx.db.ResetLimit = false
	reply := tx.db.Run(cmd, args)
	if tx.db.ResetLimit {
		tx.Synchronously()
	}
	return reply
}

// BeforeScriptCommand is [data.DB.BeforeCommand] in a namespace.
func (tx *Tx) BeforeScriptCommand(ns uint8, args [][]byte) {
	if tx.db == nil {
		return
	}
	if tx.unreadable != nil {
		args = nil // the command will be rolled back, so it must not join a streak
	}
	tx.db.NS = ns
	tx.db.BeforeCommand(args)
}

// AfterScript is [data.DB.AfterScript].
func (tx *Tx) AfterScript() data.Reply {
	if tx.db == nil {
		return data.Reply{}
	}
	return tx.db.AfterScript()
}

// dataHost is a transaction as data commands see it.
type dataHost Tx

func (h *dataHost) Stamp() uint64 { return (*Tx)(h).NewTag() }

func (h *dataHost) Room(bytes int) string { return (*Tx)(h).RoomForData(bytes) }

func (h *dataHost) ReturnRoom(bytes int) { h.added -= int64(bytes) }
