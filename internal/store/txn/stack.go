package txn

import (
	"slices"

	"limitd/fsm"
)

// stack is the state of a transaction that stays open while time passes, or while the one
// below it is being committed.
type stack struct {
	below *Txn   // nil: it reads the table directly
	base  uint64 // the base index of below's entry

	began   int64  // cluster time
	spliced int    // bytes of the stored values that have a pending splice
	joined  []byte // backs the tail of a record that both transactions have spliced
}

// BeginAbove starts a transaction that reads the writes of below, whose entry has that base
// index and may be applied at any moment. below must be sealed, have cleared no namespace, and
// stay unchanged until [Txn.Detach]. Meanwhile t must not clear a namespace either.
func (t *Txn) BeginAbove(below *Txn, base uint64) {
	t.Begin(below.tab, below.now)
	t.below, t.base = below, base
}

// Detach is called once the transaction below has been applied.
func (t *Txn) Detach() { t.below = nil }

// Advance moves the time of the transaction forward.
func (t *Txn) Advance(now int64) { t.now = max(t.now, now) }

// Seal readies the effects for an entry with the present time. In that entry, a splice would
// not find a stored value that has expired meanwhile, so it becomes a replacement.
func (t *Txn) Seal() {
	for i := 0; i < len(t.set.records) && t.Exposed() > 0; i++ {
		r := &t.set.records[i]
		if r.op != fsm.OpSplice {
			continue
		}
		t.tab.View(t.set.records[r.first].place, r.ns, r.key, r.ident, func(state []byte, expiry int64) {
			switch v := t.visible(r, Value{Head: state}); {
			case v.Expiry == 0:
				t.apply(r, change{op: fsm.OpDelete})
			case expiry <= t.now:
				t.apply(r, change{op: fsm.OpReplace, value: slices.Concat(v.Head, v.Tail), expiry: v.Expiry})
			}
		})
	}
}

// Exposed is the most that Seal can add to Size.
func (t *Txn) Exposed() int {
	if t.now == t.began {
		return 0
	}
	return t.spliced
}

// Tally adds n to a counter of a record that has just been written. It returns what this
// transaction and the one below had counted before. A rollback does not reduce it.
func (t *Txn) Tally(k Key, ident []byte, n int64) (before int64) {
	r := t.set.findOrAdd(k, ident)
	before = r.tally
	r.tally = saturated(r.tally, n)
	if t.below == nil {
		return before
	}
	if below := t.below.set.find(t.below.set.first(k), ident); below != nil {
		return saturated(before, below.tally)
	}
	return before
}

// saturated adds two numbers that are not negative.
func saturated(a, b int64) int64 { return int64(min(uint64(a)+uint64(b), 1<<63-1)) }

// Written returns the keys of a namespace that have uncommitted changes, some more than once.
func (t *Txn) Written(ns uint8) (keys [][]byte) {
	for layer := t; layer != nil; layer = layer.below {
		for i := range layer.set.records {
			if r := &layer.set.records[i]; r.op != 0 && r.ns == ns {
				keys = append(keys, r.key)
			}
		}
	}
	return keys
}

func (t *Txn) changedBelow(k Key, ident []byte) *record {
	if t.below == nil {
		return nil
	}
	return t.below.set.changed(k, ident)
}

// stored returns a value of the table with the splice of the transaction below, if there is one
// and the table does not show it yet. The caller is inside the table's lock.
func (t *Txn) stored(k Key, splice *record, v Value) Value {
	if splice == nil || t.tab.Includes(k.Hash, t.base) {
		return v
	}
	return splice.over(v, nil)
}

// rangeBelow calls fn for each record of a key that t's own changes apply to, expired or not.
func (t *Txn) rangeBelow(k Key, fn func(ident []byte, v Value)) {
	set, first := &t.set, int32(-1)
	if t.below != nil {
		set, first = &t.below.set, t.below.set.first(k)
	}
	t.tab.Records(k.Hash, k.NS, k.Name, func(x fsm.Record) {
		if r := set.changedIn(first, x.Ident); r == nil || r.op == fsm.OpSplice {
			fn(x.Ident, t.stored(k, r, Value{Head: x.State, Expiry: x.Expiry}))
		}
	})
	for i := first; i >= 0; i = set.records[i].next {
		if r := &set.records[i]; r.op == fsm.OpReplace {
			fn(r.ident, Value{Head: r.value, Expiry: r.expiry})
		}
	}
}
