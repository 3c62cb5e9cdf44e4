package script

import "slices"

// The elements of a table. An array without gaps is a slice. A gap sends the elements above it to
// the sparse part, where they stay until they are set again or shifted, so that opening and
// closing a gap does not move them each time.

// elementKey reports whether key is that of an element.
func elementKey(key value) (int, bool) {
	i := int(key.number)
	return i, i >= 1 && i <= MaxArray && float64(i) == key.number
}

// length is the highest key of an element. Lua lets the length end at any gap.
func (t *table) length() int {
	if t.sparse.empty() {
		return len(t.elements)
	}
	return t.sparse.last()
}

func (t *table) element(i int) value {
	if i <= len(t.elements) {
		return t.elements[i-1]
	}
	return t.sparse.get(i)
}

func (t *table) setElement(i int, v value) {
	switch {
	case v.isNil():
		t.clearElement(i)
	case i <= len(t.elements):
		t.elements[i-1] = v
	case i == len(t.elements)+1:
		t.elements = append(t.elements, v)
		if !t.sparse.empty() {
			t.sparse.remove(i)
		}
	default:
		t.sparse.put(i, v)
	}
}

func (t *table) clearElement(i int) {
	if i > len(t.elements) {
		t.sparse.remove(i)
		return
	}
	t.sparse.prepend(i+1, t.elements[i:])
	t.elements = t.elements[:i-1]
}

// insertElement moves the elements from i on up by one, and sets element i, which is at most the length.
func (vm *VM) insertElement(t *table, i int, v value) {
	vm.admitKey(t, number(t.length()+1))
	if i <= len(t.elements) {
		vm.spend((len(t.elements) - i) / 16)
		t.elements = slices.Insert(t.elements, i-1, v)
	}
	vm.shiftSparse(t, i, +1)
	t.setElement(i, v)
}

// removeElement drops element i, and moves those above it down by one.
func (vm *VM) removeElement(t *table, i int) {
	if i == t.length() {
		t.clearElement(i)
		return
	}
	switch n := len(t.elements); {
	case i > n:
		t.sparse.remove(i)
	case i <= n/2: // the shorter side moves, which for a queue is nothing
		vm.spend(i / 16)
		copy(t.elements[1:], t.elements[:i-1])
		t.elements = t.elements[1:]
	default:
		vm.spend((n - i) / 16)
		t.elements = slices.Delete(t.elements, i-1, i)
	}
	vm.shiftSparse(t, i, -1)
}

// shiftSparse adds by to the sparse keys that are at least from. Elements that no longer follow a
// gap return to the slice.
func (vm *VM) shiftSparse(t *table, from, by int) {
	old := t.sparse
	t.sparse = sparse{}
	for key := old.after(0); key != 0; key = old.after(key) {
		vm.exert(1)
		if key < from {
			t.setElement(key, old.get(key))
		} else {
			t.setElement(key+by, old.get(key))
		}
	}
}
