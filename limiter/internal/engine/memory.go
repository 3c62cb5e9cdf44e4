package engine

import (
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

// reserveFor returns the percentage of memory that a write must leave free. Shadow and flag
// rules get no reserve, so they cannot use up that of the enforced ones.
func (r *Round) reserveFor(c *Call, k txn.Key) int64 {
	switch {
	case k.NS >= record.CreditSpace, k.NS == record.TotalSpace && c.Op == Command:
		return 0
	case c.Op == Check && !r.optional:
		return adminReserve
	}
	return checkReserve
}

// room checks a write that makes a record grow by that many bytes against the configured
// bounds, and counts it. The bounds do not apply to settling a hold, whose work is done, or
// to the system and event namespaces, which have their own.
func (r *Round) room(c *Call, k txn.Key, grown int, isNew bool) Status {
	bytes := int64(max(0, grown))
	if isNew {
		bytes += int64(len(k.Name)) + recordOverhead
	}
	if c.Op == Settle || k.NS == record.SystemSpace || k.NS == record.EventSpace || r.share > 0 {
		r.added += bytes
		return OK
	}
	if isNew && k.NS < Namespaces {
		if s := r.roomInKey(k); s != OK {
			return s
		}
	}
	if c.Detail = r.allocate(bytes, r.reserveFor(c, k)); c.Detail != "" {
		return OOM
	}
	return OK
}

// roomInKey checks that a key can take another limit.
func (r *Round) roomInKey(k txn.Key) Status {
	records, isData := 0, false
	r.tx.Range(k, func(ident []byte, _ txn.Value) { records, isData = records+1, isData || ident[0] == data.Kind })
	switch most := r.e.cfg.MaxRecordsPerKey; {
	case isData:
		return WrongType
	case most > 0 && records >= most:
		return KeyFull
	}
	return OK
}

// allocate counts the bytes that a write adds, or returns why it must be refused.
func (r *Round) allocate(bytes, reserve int64) string {
	cfg := &r.e.cfg
	if cfg.DiskLow != nil && cfg.DiskLow() {
		where := "the disks of too many voters"
		if cfg.OwnDiskLow == nil || cfg.OwnDiskLow() {
			where = "the disk of the leader " + cfg.Node
		}
		return "OOM less than limits.min_free_disk is free on " + where + "; not charged, retry when there is room"
	}
	if bytes > 0 && cfg.MaxMemory > 0 && r.tab.Used()+r.added+bytes > cfg.MaxMemory-cfg.MaxMemory*reserve/100 {
		return "OOM the leader is at limits.max_memory, so it cannot store more for this kind of call; not charged, retry when there is room"
	}
	r.added += bytes
	return ""
}
