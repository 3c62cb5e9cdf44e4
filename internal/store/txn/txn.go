// Package txn is a transaction over the replicated table.
//
// A [Txn] reads the applied state at one cluster time and buffers writes on top of it.
// Reads see earlier writes, and expired records read as absent. [Txn.Effects] returns the
// net change, one effect per record, for the leader to propose as one entry. The table
// itself is never modified.
//
// For asynchronous calls, a transaction can stay open while time advances, and can begin before
// the previous one has been applied (stack.go). It then reads the previous one's writes, while
// that entry may be applied to the table shard by shard. This matters for a splice, an effect that
// removes bytes from the ends of a value and appends others, because it must be seen exactly once.
// Each shard records the last entry that changed it, which tells whether the table shows the splice
// already. If the value that a splice builds on expires before the entry's time, the splice is
// proposed as a replacement of the whole value.
//
// Writes copy their arguments and check every size that the entry format bounds, so the
// effects can always be encoded. A write that fails changes nothing. A Txn is reused from
// round to round and is not safe for concurrent use.
package txn

import (
	"errors"

	"limitd/fsm"
)

// MaxSize bounds the effects of one transaction, in bytes.
const MaxSize = 32 << 20

var (
	// ErrTooLarge means that a key, subkey, value or the whole transaction is over its limit.
	ErrTooLarge = errors.New("record or transaction is too large")
	// ErrReadOnly is returned by writes to a transaction begun with [Txn.BeginReadOnly].
	ErrReadOnly = errors.New("transaction is read-only")
	// ErrRange means that a splice removes more bytes than the record has.
	ErrRange = errors.New("splice is out of range")
)

// Key names a key, which holds any number of records.
type Key struct {
	Hash uint64 // fsm.Table.Hash of NS and Name
	NS   uint8
	Name []byte
}

// Value is a record, read in place. Its bytes are Head followed by Tail; Tail is empty
// unless the transaction has spliced the record. The zero Value is an absent record.
type Value struct {
	Head, Tail []byte
	Expiry     int64
}

// Len is the size of the value in bytes.
func (v Value) Len() int { return len(v.Head) + len(v.Tail) }

// Txn is a transaction. Call [Txn.Begin] or [Txn.BeginReadOnly] on the zero value.
type Txn struct {
	tab      *fsm.Table
	now      int64
	readOnly bool
	work     int
	stack

	set writeSet
	totals
	messages []fsm.Effect // the first totals.published count
	undo     []undo
	depth    int // open savepoints

	scratch []byte // backs the result of Get
	effects []fsm.Effect
}

// totals is the state, other than records, that a rollback restores.
type totals struct {
	size       int
	writes     int
	published  int
	cleared    [4]uint64 // one bit per namespace
	clearedAll bool
}

// Begin starts a transaction on tab at cluster time now and discards the previous one.
func (t *Txn) Begin(tab *fsm.Table, now int64) {
	t.tab, t.now, t.readOnly, t.work = tab, now, false, 0
	t.stack = stack{began: now, joined: t.joined}
	t.set.reset()
	t.messages = nil
	t.totals, t.undo, t.depth = totals{}, t.undo[:0], 0
}

// BeginReadOnly starts a transaction that refuses writes. It is for answers from a node's
// own state. Entries may be applied while it runs, so only each single read is atomic.
func (t *Txn) BeginReadOnly(tab *fsm.Table, now int64) {
	t.Begin(tab, now)
	t.readOnly = true
}

// Now is the cluster time of the transaction, in nanoseconds.
func (t *Txn) Now() int64 { return t.now }

// Size is an upper bound on the encoded size of the record effects, in bytes.
func (t *Txn) Size() int { return t.size }

// Work estimates the processing done so far: one for each record that was iterated over
// and for every 256 bytes written. A rollback does not reduce it.
func (t *Txn) Work() int { return t.work }

// AddWork counts processing that was done outside the transaction.
func (t *Txn) AddWork(n int) { t.work += n }

// Writes counts the writes so far, except those that were rolled back.
func (t *Txn) Writes() int { return t.writes }

// Key hashes a key's name.
func (t *Txn) Key(ns uint8, name []byte) Key { return Key{t.tab.Hash(ns, name), ns, name} }

func (t *Txn) isCleared(ns uint8) bool { return t.cleared[ns/64]&(1<<(ns%64)) != 0 }

// Get returns a record. The value is valid until the next call of a method.
func (t *Txn) Get(k Key, ident []byte) (value []byte, expiry int64, ok bool) {
	r := t.set.changed(k, ident)
	if r != nil && r.op == fsm.OpReplace && r.expiry > t.now {
		return r.value, r.expiry, true
	}
	t.view(k, ident, r, func(v Value) {
		if expiry, ok = v.Expiry, v.Expiry != 0; ok {
			t.scratch = append(append(t.scratch[:0], v.Head...), v.Tail...)
			value = t.scratch
		}
	})
	return value, expiry, ok
}

// View calls fn once with a record, without copying it. fn runs under a lock of the table:
// it must not use the transaction, or keep or modify the value.
func (t *Txn) View(k Key, ident []byte, fn func(Value)) {
	t.view(k, ident, t.set.changed(k, ident), fn)
}

// view is View for a record whose pending change is r, which may be nil.
func (t *Txn) view(k Key, ident []byte, r *record, fn func(Value)) {
	if r != nil && r.op != fsm.OpSplice || t.isCleared(k.NS) {
		fn(t.visible(r, Value{}))
		return
	}
	below := t.changedBelow(k, ident)
	if below != nil && below.op != fsm.OpSplice {
		fn(t.visible(r, below.over(Value{}, nil)))
		return
	}
	found := t.tab.View(k.Hash, k.NS, k.Name, ident, func(state []byte, expiry int64) {
		fn(t.visible(r, t.stored(k, below, Value{Head: state, Expiry: expiry})))
	})
	if !found {
		fn(Value{})
	}
}

// visible applies the pending change r, which may be nil, to v. It hides an expired result.
func (t *Txn) visible(r *record, v Value) Value {
	if r != nil {
		v = r.over(v, &t.joined)
	}
	if v.Expiry <= t.now {
		return Value{}
	}
	return v
}

// Range calls fn for each record of a key, in no particular order. The restrictions of
// [Txn.View] apply.
func (t *Txn) Range(k Key, fn func(ident []byte, v Value)) {
	first := t.set.first(k)
	if !t.isCleared(k.NS) {
		t.rangeBelow(k, func(ident []byte, v Value) {
			t.work++
			r := t.set.changedIn(first, ident)
			if v = t.visible(r, v); v.Expiry != 0 && (r == nil || r.op == fsm.OpSplice) {
				fn(ident, v)
			}
		})
	}
	for i := first; i >= 0; i = t.set.records[i].next {
		t.work++
		if r := &t.set.records[i]; r.op == fsm.OpReplace && r.expiry > t.now {
			fn(r.ident, Value{Head: r.value, Expiry: r.expiry})
		}
	}
}

// Changed reports whether the record has a change that is not committed.
func (t *Txn) Changed(k Key, ident []byte) bool {
	return t.set.changed(k, ident) != nil || t.changedBelow(k, ident) != nil
}

// Effects returns the net change, cleared namespaces first and messages last. The result is valid until the
// next write, Begin or Effects.
func (t *Txn) Effects() []fsm.Effect {
	clear(t.effects)
	e := t.effects[:0]
	if t.clearedAll {
		e = append(e, fsm.Effect{Op: fsm.OpClearAll})
	} else if t.cleared != [4]uint64{} {
		for ns := range 256 {
			if t.isCleared(uint8(ns)) {
				e = append(e, fsm.Effect{Op: fsm.OpClear, NS: uint8(ns)})
			}
		}
	}
	for i := range t.set.records {
		if r := &t.set.records[i]; r.op != 0 {
			e = append(e, fsm.Effect{Op: r.op, NS: r.ns, Key: r.key, Ident: r.ident, Drop: r.drop, Cut: r.cut, State: r.value, Expiry: r.expiry})
		}
	}
	e = append(e, t.messages[:t.published]...)
	t.effects = e
	return e
}
