package txn

// Savepoint is a point to which a transaction can be rolled back.
type Savepoint struct {
	undo   int
	totals totals
}

// undo is the change that a record had before a write.
type undo struct {
	record int32
	before change
}

// Savepoint opens a savepoint. Savepoints nest: end each with [Txn.Release] or
// [Txn.Rollback], innermost first.
func (t *Txn) Savepoint() Savepoint {
	t.depth++
	return Savepoint{len(t.undo), t.totals}
}

// Release ends the innermost savepoint and keeps its writes.
func (t *Txn) Release() {
	if t.depth--; t.depth == 0 {
		clear(t.undo)
		t.undo = t.undo[:0]
	}
}

// Rollback ends the innermost savepoint, sp, and discards its writes.
func (t *Txn) Rollback(sp Savepoint) {
	for i := len(t.undo) - 1; i >= sp.undo; i-- {
		t.set.records[t.undo[i].record].change = t.undo[i].before
	}
	clear(t.undo[sp.undo:])
	t.undo, t.totals = t.undo[:sp.undo], sp.totals
	t.Release()
}
