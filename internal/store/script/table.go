package script

import (
	"math"
	"slices"
)

// table is a Lua table. The whole numbers from 1 to MaxArray are the keys of its elements, and all
// other keys are those of fields. pairs visits the elements, and then the fields in the order in
// which they were first set.
//
// The methods of table charge nothing. A script reaches them through those of the VM below.
type table struct {
	elements []value // the last is never nil, so their number is Lua's length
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
}

const maxUnindexed = 16

// What a table is charged, in bytes.
const (
	tableBytes   = 512
	elementBytes = 80 // with the copies that growing makes
	valueBytes   = 24 // an unset element below a set one
	fieldBytes   = 128
)

const errReadOnly = "Attempt to modify a readonly table"

// elementKey reports whether key is that of an element.
func elementKey(key value) (int, bool) {
	i := int(key.number)
	return i, i >= 1 && i <= MaxArray && float64(i) == key.number
}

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
		if i > len(t.elements) {
			return value{}
		}
		return t.elements[i-1]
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
		t.fields[i].value = v
	} else if !v.isNil() {
		t.addField(key, v)
	}
}

func (t *table) setElement(i int, v value) {
	if i <= len(t.elements) {
		t.elements[i-1] = v
		t.trim()
	} else if !v.isNil() {
		t.elements = slices.Grow(t.elements, i-len(t.elements))[:i] // the spare capacity is all nil
		t.elements[i-1] = v
	}
}

// trim drops the nils at the end of the elements.
func (t *table) trim() {
	for n := len(t.elements); n > 0 && t.elements[n-1].isNil(); n-- {
		t.elements = t.elements[:n-1]
	}
}

func (t *table) addField(key, v value) {
	t.fields = append(t.fields, field{key, v})
	if len(t.fields) <= maxUnindexed {
		return
	}
	if t.index == nil {
		t.index = &fieldIndex{map[string]int{}, map[value]int{}}
	}
	for i := len(t.index.names) + len(t.index.others); i < len(t.fields); i++ {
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
	i, isElement := elementKey(key)
	switch {
	case isElement:
		vm.alloc(elementBytes + valueBytes*max(0, i-len(t.elements)-1))
	case math.IsNaN(key.number):
		vm.raise("table index is NaN")
	case key.number == MaxArray+1 && len(t.elements) == MaxArray:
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
		for i := from; i < len(t.elements); i++ {
			if !t.elements[i].isNil() {
				vm.scan(valueBytes * (i - from))
				return number(i + 1), t.elements[i]
			}
		}
		return vm.firstSet(t.fields)
	}
	vm.scan(int(after.length))
	i, found := t.find(after)
	if !found {
		vm.raise("invalid key to 'next'")
	}
	return vm.firstSet(t.fields[i+1:])
}

// firstSet returns the first field that has not been deleted.
func (vm *VM) firstSet(fields []field) (key, v value) {
	for i := range fields {
		if !fields[i].value.isNil() {
			vm.scan(2 * valueBytes * i)
			return fields[i].key, fields[i].value
		}
	}
	vm.scan(2 * valueBytes * len(fields))
	return value{}, value{}
}
