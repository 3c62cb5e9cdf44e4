package limiter

import (
	"encoding/binary"
	"math"

	"limitd/fsm"
	"limitd/internal/txn"
)

// Namespaces that clients cannot select. FORMAT.md describes their records.
const (
	holdSpace     = 32  // added to a namespace for the holds on its limits
	policySpace   = 48  // counters of policy rules
	overrideSpace = 254 // FLUSHALL keeps this one and the next
	systemSpace   = 255 // policy documents, signals and adapted limits
)

// Subkeys of the records that belong to no limit.
var (
	pageIdent    = []byte{240}
	blockIdent   = []byte{241}
	gapIdent     = []byte{242}
	ratioIdent   = []byte{243}
	versionIdent = []byte{244}
	textIdent    = []byte{245}
	levelIdent   = []byte{246}
	signalIdent  = []byte{fsm.CountedIdent, 3}
)

// holdIdent and overrideIdent are counted by the table, for each owner and each rule.
func holdIdent(o Owner) []byte {
	return binary.LittleEndian.AppendUint64(append(make([]byte, 0, 10), fsm.CountedIdent, 1), uint64(o))
}

func overrideIdent(scopeHash uint64) []byte {
	return binary.LittleEndian.AppendUint64(append(make([]byte, 0, 10), fsm.CountedIdent, 2), scopeHash)
}

// forever is the expiry of a record that does not expire.
const forever = math.MaxInt64

// getNumbers reads a record of varints. The numbers are 0 if it is absent.
func getNumbers(tx *txn.Txn, k txn.Key, ident []byte, into ...*int64) bool {
	b, _, ok := tx.Get(k, ident)
	r := frameReader{b: b}
	for _, n := range into {
		*n = r.varint()
	}
	return ok
}

// put writes a record within the bounds on memory and disk. It does nothing if c has
// failed, and fails c if it cannot write.
func (r *round) put(c *Call, k txn.Key, ident, value []byte, expiry int64) {
	if c.Status != OK {
		return
	}
	size := 0
	r.tx.View(k, ident, func(v txn.Value) { size = v.Len() })
	grown, isNew := len(value)-size, size == 0 && expiry > r.now
	if isNew {
		grown += len(ident)
	}
	if c.Status = r.room(c, k, grown, isNew); c.Status == OK {
		c.Status, c.changes = statusOf(r.tx.Put(k, ident, value, expiry)), true
	}
}

// remove is put for deleting.
func (r *round) remove(c *Call, k txn.Key, ident []byte) {
	if c.Status == OK {
		c.Status, c.changes = statusOf(r.tx.Delete(k, ident)), true
	}
}
