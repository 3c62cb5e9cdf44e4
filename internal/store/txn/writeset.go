package txn

import (
	"bytes"
	"hash/maphash"
)

// writeSet is a hash table of the records that a transaction has written. It is emptied
// by advancing a generation number and keeps its memory, so a round does not allocate.
//
// The first record of a key is placed by the key's hash, which the caller already has.
// Further records are placed by key and subkey, so that many records of one key do not
// collide, and are linked to the first for Range.
type writeSet struct {
	slots   []slot
	gen     uint32
	records []record
	arena   []byte // copies of keys, subkeys and values
}

type slot struct {
	gen    uint32
	record int32
}

type record struct {
	change
	key, ident []byte
	place      uint64 // the hash that it is placed by
	index      int32  // in records
	first      int32  // the first record of its key
	next       int32  // the next record of its key, or -1
	ns         uint8
	tally      int64 // see Txn.Tally
}

const (
	minSlots  = 1 << 10
	arenaSize = 512 << 10
)

var identSeed = maphash.MakeSeed()

func (w *writeSet) reset() {
	if w.gen++; w.gen == 0 {
		clear(w.slots)
		w.gen = 1
	}
	clear(w.records)
	w.records, w.arena = w.records[:0], w.arena[:0]
}

// copy returns a copy of b that is valid until reset.
func (w *writeSet) copy(b []byte) []byte {
	if w.arena == nil {
		w.arena = make([]byte, 0, arenaSize)
	}
	from := len(w.arena)
	if from+len(b) > arenaSize {
		return bytes.Clone(b)
	}
	w.arena = append(w.arena, b...)
	return w.arena[from:len(w.arena):len(w.arena)]
}

// first returns the index of the first record of a key, or -1.
func (w *writeSet) first(k Key) int32 {
	if len(w.records) == 0 {
		return -1
	}
	mask := uint64(len(w.slots) - 1)
	for i := k.Hash & mask; w.slots[i].gen == w.gen; i = (i + 1) & mask {
		if r := &w.records[w.slots[i].record]; r.place == k.Hash && r.ns == k.NS && bytes.Equal(r.key, k.Name) {
			return r.first
		}
	}
	return -1
}

// find returns a record of the key whose first record is given, or nil.
func (w *writeSet) find(first int32, ident []byte) *record {
	if first < 0 {
		return nil
	}
	head := &w.records[first]
	if bytes.Equal(head.ident, ident) {
		return head
	}
	mask := uint64(len(w.slots) - 1)
	for i := (head.place ^ maphash.Bytes(identSeed, ident)) & mask; w.slots[i].gen == w.gen; i = (i + 1) & mask {
		if r := &w.records[w.slots[i].record]; r.first == first && bytes.Equal(r.ident, ident) {
			return r
		}
	}
	return nil
}

// changed returns a record if it has a pending change, or nil.
func (w *writeSet) changed(k Key, ident []byte) *record { return w.changedIn(w.first(k), ident) }

// changedIn is changed for the key whose first record is given.
func (w *writeSet) changedIn(first int32, ident []byte) *record {
	if r := w.find(first, ident); r != nil && r.op != 0 {
		return r
	}
	return nil
}

// findOrAdd returns a record. The pointer is valid until the next call.
func (w *writeSet) findOrAdd(k Key, ident []byte) *record {
	first := w.first(k)
	if r := w.find(first, ident); r != nil {
		return r
	}
	if 4*len(w.records) >= len(w.slots) {
		w.slots = make([]slot, max(minSlots, 2*len(w.slots)))
		for i := range w.records {
			w.insert(&w.records[i])
		}
	}
	n := int32(len(w.records))
	w.records = append(w.records, record{ns: k.NS, ident: w.copy(ident), place: k.Hash, index: n, first: n, next: -1})
	r := &w.records[n]
	if first < 0 {
		r.key = w.copy(k.Name)
	} else {
		head := &w.records[first]
		r.key, r.first, r.next, head.next = head.key, first, head.next, n
		r.place ^= maphash.Bytes(identSeed, ident)
	}
	w.insert(r)
	return r
}

func (w *writeSet) insert(r *record) {
	mask := uint64(len(w.slots) - 1)
	i := r.place & mask
	for w.slots[i].gen == w.gen {
		i = (i + 1) & mask
	}
	w.slots[i] = slot{w.gen, r.index}
}
