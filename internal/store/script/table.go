package script

import (
	"math"
	"math/bits"
)

// table is a Lua table. The whole numbers from 1 to MaxArray are the keys of its elements, and all
// other keys are those of fields. pairs visits the elements, and then the fields in the order in
// which they were first set.
//
// The methods of table charge nothing. A script reaches them through those of the VM below.
type table struct {
	elements []value // from key 1 on, and never nil
	sparse   sparse  // the elements above those
	fields   []field // a deleted one stays, with a nil value, so that next can go on from it
	index    *fieldIndex
	meta     *table
	readOnly bool
}

type field struct{ key, value value }

// fieldIndex has the positions of a table's fields, once there are more than maxUnindexed.
type fieldIndex struct {
	names  map[string]int
	others map[value]int
	live   []uint64 // a bit for each field that is not deleted
}

const maxUnindexed = 16

// What a table is charged, in bytes.
const (
	tableBytes   = 512
	elementBytes = 80 // with the copies that growing makes
	valueBytes   = 24
	fieldBytes   = 128
)

const errReadOnly = "Attempt to modify a readonly table"

// find returns the position of a field.
func (t *table) find(key value) (i int, found bool) {
	switch {
	case t.index == nil:
		for i := range t.fields {
			if t.fields[i].key.same(key) {
				return i, true
			}
		}
	case key.kind == kindString:
		i, found = t.index.names[key.str()]
	default:
		i, found = t.index.others[key]
	}
	return i, found
}

func (t *table) get(key value) value {
	if i, ok := elementKey(key); ok {
		return t.element(i)
	}
	if i, ok := t.find(key); ok {
		return t.fields[i].value
	}
	return value{}
}

func (t *table) set(key, v value) {
	if i, ok := elementKey(key); ok {
		t.setElement(i, v)
	} else if i, ok := t.find(key); ok {
		t.setField(i, v)
	} else if !v.isNil() {
		t.addField(key, v)
	}
}

func (t *table) setField(i int, v value) {
	if t.index != nil && v.isNil() != t.fields[i].value.isNil() {
		t.index.live[i/64] ^= 1 << (i % 64)
	}
	t.fields[i].value = v
}

func (t *table) addField(key, v value) {
	t.fields = append(t.fields, field{key, v})
	if len(t.fields) <= maxUnindexed {
		return
	}
	if t.index == nil {
		t.index = &fieldIndex{names: map[string]int{}, others: map[value]int{}}
	}
	for i := len(t.index.names) + len(t.index.others); i < len(t.fields); i++ {
		if i%64 == 0 {
			t.index.live = append(t.index.live, 0)
		}
		if !t.fields[i].value.isNil() {
			t.index.live[i/64] |= 1 << (i % 64)
		}
		if key := t.fields[i].key; key.kind == kindString {
			t.index.names[key.str()] = i
		} else {
			t.index.others[key] = i
		}
	}
}

// stringField returns a field of v, if v is a table and the field is a string.
func stringField(v value, name string) (string, bool) {
	t := v.table()
	if t == nil {
		return "", false
	}
	s := t.get(str(name))
	return s.str(), s.kind == kindString
}

// newTable returns an empty table with room for that many elements and fields. The caller charges it.
func (vm *VM) newTable(elements, fields int) *table {
	t := &vm.heap.tables.take(1)[0]
	t.elements = vm.heap.values.take(elements)[:0]
	t.fields = vm.heap.fields.take(fields)[:0]
	return t
}

// rawGet is t[key] without metamethods.
func (vm *VM) rawGet(t *table, key value) value {
	vm.scan(int(key.length))
	return t.get(key)
}

// rawSet is t[key] = v without metamethods.
func (vm *VM) rawSet(t *table, key, v value) {
	vm.spend(2)
	if t.readOnly {
		vm.raise(errReadOnly)
	}
	if key.isNil() {
		vm.raise("table index is nil")
	}
	if vm.rawGet(t, key).isNil() && !v.isNil() {
		vm.admitKey(t, key)
	}
	t.set(key, v)
}

// admitKey checks and charges a key that is about to be added to t.
func (vm *VM) admitKey(t *table, key value) {
	_, isElement := elementKey(key)
	switch {
	case isElement:
		vm.alloc(elementBytes)
	case math.IsNaN(key.number):
		vm.raise("table index is NaN")
	case key.number == MaxArray+1 && t.length() == MaxArray:
		vm.stop("%d elements in a table", MaxArray)
	default:
		vm.alloc(fieldBytes)
	}
	// Most tables stay small, and then need no allocation.
	if isElement && cap(t.elements) == 0 {
		t.elements = vm.heap.values.take(8)[:0]
	} else if !isElement && cap(t.fields) == 0 {
		t.fields = vm.heap.fields.take(8)[:0]
	}
}

// next returns the entry after a key, or the first one after nil. At the end, its key is nil.
func (vm *VM) next(t *table, after value) (key, v value) {
	from, isElement := elementKey(after)
	if isElement || after.isNil() {
		if from < len(t.elements) {
			return number(from + 1), t.elements[from]
		}
		if i := t.sparse.after(from); i != 0 {
			return number(i), t.sparse.get(i)
		}
		return vm.firstSet(t, 0)
	}
	vm.scan(int(after.length))
	i, found := t.find(after)
	if !found {
		vm.raise("invalid key to 'next'")
	}
	return vm.firstSet(t, i+1)
}

// firstSet returns the first field from a position on that has not been deleted.
func (vm *VM) firstSet(t *table, from int) (key, v value) {
	if t.index != nil && from < len(t.fields) {
		skipped := t.index.deletedFrom(from)
		vm.scan(skipped / 8)
		from = min(from+skipped, len(t.fields))
	}
	for _, f := range t.fields[from:] {
		if !f.value.isNil() {
			return f.key, f.value
		}
	}
	return value{}, value{}
}

// deletedFrom counts the unset bits of live from a position to the next set one, or to the end.
func (x *fieldIndex) deletedFrom(from int) int {
	if word := x.live[from/64] >> (from % 64); word != 0 {
		return bits.TrailingZeros64(word)
	}
	for i := from/64 + 1; i < len(x.live); i++ {
		if x.live[i] != 0 {
			return 64*i + bits.TrailingZeros64(x.live[i]) - from
		}
	}
	return 64*len(x.live) - from
}
