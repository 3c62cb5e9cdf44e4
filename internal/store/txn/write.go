package txn

import (
	"bytes"
	"slices"

	"limitd/fsm"
)

// effectOverhead is the most that an encoded effect takes besides key, subkey and value.
const effectOverhead = 28

// change is the pending effect on one record.
type change struct {
	op        fsm.Op // 0: none
	drop, cut int    // splice: bytes removed from the front and the end of the stored value
	value     []byte // replace: the value; splice: the appended bytes
	expiry    int64
}

// over returns v with the change applied. If v and the change both have a tail, it joins them in room.
func (c *change) over(v Value, room *[]byte) Value {
	if c.op != fsm.OpSplice {
		return Value{Head: c.value, Expiry: c.expiry}
	}
	from, to, split := c.drop, v.Len()-c.cut, len(v.Head)
	if from > to {
		return Value{} // a new leader has changed the table, so this entry will be rejected
	}
	tail := c.value
	if to > max(from, split) {
		*room = append(append((*room)[:0], v.Tail[max(from, split)-split:to-split]...), c.value...)
		tail = *room
	}
	return Value{v.Head[min(from, split):min(to, split)], tail, c.expiry}
}

// Put sets a record. An expiry that is not after Now deletes it.
func (t *Txn) Put(k Key, ident, value []byte, expiry int64) error {
	if expiry <= t.now {
		return t.Delete(k, ident)
	}
	r, err := t.edit(k, ident, len(value))
	if err != nil {
		return err
	}
	if t.depth == 0 && len(value) <= cap(r.value) {
		value = append(r.value[:0], value...)
	} else {
		value = t.set.copy(value)
	}
	t.apply(r, change{op: fsm.OpReplace, value: value, expiry: expiry})
	return nil
}

// PutBeyondMaxSize is Put for a record that must accompany earlier writes, even if those have filled the
// transaction. The caller bounds its size, and must write nothing else once the transaction is full.
func (t *Txn) PutBeyondMaxSize(k Key, ident, value []byte, expiry int64) {
	t.apply(t.set.findOrAdd(k, ident), change{op: fsm.OpReplace, value: t.set.copy(value), expiry: expiry})
}

// Splice removes drop bytes from the front of a record and cut bytes from its end, and
// appends tail. An absent record counts as empty. The stored value is not copied, and the
// splices of one record add up to one effect.
func (t *Txn) Splice(k Key, ident []byte, drop, cut int, tail []byte, expiry int64) error {
	size := 0
	t.View(k, ident, func(v Value) { size = v.Len() })
	switch {
	case drop < 0 || cut < 0 || drop+cut > size:
		return ErrRange
	case size == 0 || expiry <= t.now:
		return t.Put(k, ident, tail, expiry)
	case size-drop-cut+len(tail) > fsm.MaxState:
		return ErrTooLarge
	}
	r, err := t.edit(k, ident, len(tail))
	if err != nil {
		return err
	}
	c := r.change
	if c.op == 0 {
		c.op = fsm.OpSplice
		t.spliced += size
	}
	storedDrop, ownCut := min(drop, size-len(c.value)), min(cut, len(c.value))
	c.drop, c.cut = c.drop+storedDrop, c.cut+cut-ownCut
	c.value = c.value[drop-storedDrop : len(c.value)-ownCut]
	if ownCut > 0 && t.depth > 0 { // a rollback needs the bytes that were cut
		c.value = slices.Clip(c.value)
		t.work += len(c.value) / 256
	}
	c.value, c.expiry = append(c.value, tail...), expiry
	t.apply(r, c)
	return nil
}

// Delete removes a record.
func (t *Txn) Delete(k Key, ident []byte) error {
	r, err := t.edit(k, ident, 0)
	if err != nil {
		return err
	}
	var c change
	if !t.isCleared(k.NS) && (t.changedBelow(k, ident) != nil || t.tab.View(k.Hash, k.NS, k.Name, ident, func([]byte, int64) {})) {
		c.op = fsm.OpDelete
	}
	t.apply(r, c)
	return nil
}

// DeleteKey removes all records of a key, including expired ones that are still stored,
// and reports whether any was live.
func (t *Txn) DeleteKey(k Key) (existed bool, err error) {
	var idents [][]byte
	t.Range(k, func(ident []byte, _ Value) { idents = append(idents, bytes.Clone(ident)) })
	existed = len(idents) > 0
	t.tab.Records(k.Hash, k.NS, k.Name, func(x fsm.Record) {
		if x.Expiry <= t.now {
			idents = append(idents, bytes.Clone(x.Ident))
		}
	})
	sp := t.Savepoint()
	for _, ident := range idents {
		if err := t.Delete(k, ident); err != nil {
			t.Rollback(sp)
			return false, err
		}
	}
	t.Release()
	return existed, nil
}

// Publish adds a message to the effects. It counts as a write, so a rollback drops it.
func (t *Txn) Publish(kind uint8, channel, text []byte) error {
	size := len(channel) + len(text) + effectOverhead
	switch {
	case t.readOnly:
		return ErrReadOnly
	case len(channel) > fsm.MaxKey, len(text) > fsm.MaxState, t.size+size > MaxSize:
		return ErrTooLarge
	}
	t.messages = append(t.messages[:t.published], fsm.Effect{Op: fsm.OpMessage, NS: kind, Key: t.set.copy(channel), State: t.set.copy(text)})
	t.published++
	t.writes++
	t.size += size
	t.work += 1 + size/256
	return nil
}

// Clear removes all records of a namespace.
func (t *Txn) Clear(ns uint8) error {
	if t.readOnly {
		return ErrReadOnly
	}
	t.cleared[ns/64] |= 1 << (ns % 64)
	t.forget(ns, ns)
	return nil
}

// ClearAll removes all records.
func (t *Txn) ClearAll() error {
	if t.readOnly {
		return ErrReadOnly
	}
	const all = ^uint64(0)
	t.cleared, t.clearedAll = [4]uint64{all, all, all, all}, true
	t.forget(0, 255)
	return nil
}

// ClearBelow removes all records of the namespaces below end.
func (t *Txn) ClearBelow(end uint8) error {
	if t.readOnly {
		return ErrReadOnly
	}
	kept := slices.ContainsFunc(t.set.records, func(r record) bool { return r.ns >= end })
	for ns := range 256 {
		if t.tab.Len(uint8(ns)) == 0 {
			continue
		}
		if kept = kept || ns >= int(end); ns < int(end) {
			t.cleared[ns/64] |= 1 << (ns % 64)
		}
	}
	if !kept { // this frees the memory at once
		return t.ClearAll()
	}
	t.forget(0, end-1)
	return nil
}

// forget drops the pending changes in a range of namespaces.
func (t *Txn) forget(first, last uint8) {
	t.work += len(t.set.records)
	for i := range t.set.records {
		if r := &t.set.records[i]; r.op != 0 && first <= r.ns && r.ns <= last {
			t.apply(r, change{})
		}
	}
}

// edit checks that n more bytes can be written to a record, and returns the record.
func (t *Txn) edit(k Key, ident []byte, n int) (*record, error) {
	switch {
	case t.readOnly:
		return nil, ErrReadOnly
	case len(k.Name) > fsm.MaxKey, len(ident) == 0, len(ident) > fsm.MaxIdent, n > fsm.MaxState,
		t.size+len(k.Name)+len(ident)+n+effectOverhead > MaxSize:
		return nil, ErrTooLarge
	}
	t.work += n / 256
	return t.set.findOrAdd(k, ident), nil
}

// apply replaces the pending change of a record.
func (t *Txn) apply(r *record, c change) {
	if t.depth > 0 {
		t.undo = append(t.undo, undo{r.index, r.change})
	}
	t.writes++
	t.size -= r.size()
	r.change = c
	t.size += r.size()
}

func (r *record) size() int {
	if r.op == 0 {
		return 0
	}
	return len(r.key) + len(r.ident) + len(r.value) + effectOverhead
}
