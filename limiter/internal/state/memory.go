package state

import (
	"errors"

	"limitd/internal/store/data"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
)

// The last part of Config.MaxMemory is reserved, so that one tenant's keys cannot stop policy
// checks, and a flood of checks cannot stop a ban. The sizes are in percent.
const (
	checkReserve = 10 // for policy checks and administration
	adminReserve = 2  // the part of that for administration alone
)

// MemoryReserve returns how many bytes of a memory limit only policy checks and
// administration can use.
func MemoryReserve(limit int64) int64 { return limit * checkReserve / 100 }

// recordOverhead is about what the table needs for a record besides its key, subkey and state.
const recordOverhead = 40

// Class says how much of the reserved memory a write may use.
type Class uint8

const (
	// Ordinary writes leave all reserves free. Those of shadow and flag rules are ordinary, so that
	// they cannot use up the reserve of the enforced ones.
	Ordinary Class = iota
	// Enforced writes are those of a check's enforced rules, totals and ID.
	Enforced
	// Admin writes may use all memory for totals, credits, bans and overrides.
	Admin
	// Unbounded writes record work that is done, such as the commit of a hold.
	Unbounded
)

// NoRoom is the OOM error of a write that memory or the disks have no room for. Its text goes to the
// client as it is.
type NoRoom string

func (e NoRoom) Error() string { return string(e) }

var (
	ErrKeyFull   = errors.New("the key has as many records as it may")
	ErrWrongType = errors.New("the key holds data")
)

// reserve returns the percentage of memory that a write to a namespace must leave free.
func (class Class) reserve(ns uint8) int64 {
	switch {
	case ns >= record.CreditSpace:
		return 0
	case class == Admin && ns == record.TotalSpace:
		return 0
	case class == Enforced:
		return adminReserve
	}
	return checkReserve
}

// Room checks a write that makes a record grow by that many bytes against the bounds, and counts
// it. The system and event namespaces have bounds of their own instead.
func (tx *Tx) Room(class Class, k txn.Key, grown int, isNew bool) error {
	bytes := int64(max(0, grown))
	if isNew {
		bytes += int64(len(k.Name)) + recordOverhead
	}
	if class == Unbounded || k.NS == record.SystemSpace || k.NS == record.EventSpace {
		tx.added += bytes
		return nil
	}
	if isNew && k.NS < record.IDSpace {
		if err := tx.roomInKey(k); err != nil {
			return err
		}
	}
	return tx.allocate(bytes, class.reserve(k.NS))
}

// RoomForData is Room for the bytes that a data command adds. It returns the error's text, or "".
func (tx *Tx) RoomForData(bytes int) string {
	if err := tx.allocate(int64(bytes), checkReserve); err != nil {
		return err.Error()
	}
	return ""
}

// RoomForAnswers is Room for the stored answers of a numbered batch. They may use the reserve of
// policy checks, because checks are resent too.
func (tx *Tx) RoomForAnswers(bytes int) bool { return tx.allocate(int64(bytes), adminReserve) == nil }

// roomInKey checks that a key can take another limit.
func (tx *Tx) roomInKey(k txn.Key) error {
	records, isData := 0, false
	tx.Range(k, func(subkey []byte, _ txn.Value) {
		records++
		isData = isData || subkey[0] == data.Kind
	})
	if isData {
		return ErrWrongType
	}
	if most := tx.Config.MaxRecordsPerKey; most > 0 && records >= most {
		return ErrKeyFull
	}
	return nil
}

// allocate counts the bytes that a write adds, or returns why it must be refused.
func (tx *Tx) allocate(bytes, reserve int64) error {
	cfg := tx.Config
	if cfg.DiskLow != nil && cfg.DiskLow() {
		where := "the disks of too many voters"
		if cfg.OwnDiskLow == nil || cfg.OwnDiskLow() {
			where = "the disk of the leader " + cfg.Node
		}
		return NoRoom("OOM less than limits.min_free_disk is free on " + where + "; not charged, retry when there is room")
	}
	if bytes > 0 && cfg.MaxMemory > 0 && tx.Table.Used()+tx.added+bytes > cfg.MaxMemory-cfg.MaxMemory*reserve/100 {
		return NoRoom("OOM the leader is at limits.max_memory, so it cannot store more for this kind of call; not charged, retry when there is room")
	}
	tx.added += bytes
	return nil
}
