package script

import (
	"math"
	"slices"
)

// The operators, with their conversions and metamethods. line is for error messages.

func (vm *VM) metatable(v value) *table {
	switch v.kind {
	case kindTable:
		return v.table().meta
	case kindString:
		return vm.stringMeta
	}
	return nil
}

// metamethod is nil if v has none for the event.
func (vm *VM) metamethod(v value, event string) value {
	if meta := vm.metatable(v); meta != nil {
		return meta.get(str(event))
	}
	return value{}
}

// maxInherited bounds a chain of __index tables.
const maxInherited = 100

// index is object[key].
func (vm *VM) index(object, key value, line int) value {
	vm.line = line
	for range maxInherited {
		t := object.table()
		if t != nil {
			if v := vm.rawGet(t, key); !v.isNil() {
				return v
			}
		}
		handler := vm.metamethod(object, "__index")
		switch {
		case handler.kind == kindFunction:
			return vm.callBack(handler, object, key)
		case !handler.isNil():
			vm.exert(1)
			object = handler
		case t != nil:
			return value{}
		default:
			vm.raise("attempt to index a %s value with key '%.64s'", object.kind, vm.display(key))
		}
	}
	vm.raise("loop in gettable")
	return value{}
}

// assign is object[key] = v.
func (vm *VM) assign(object, key, v value, line int) {
	vm.line = line
	for ; ; vm.spend(4) {
		t := object.table()
		if t == nil {
			vm.raise("attempt to index a %s value", object.kind)
		}
		handler := vm.metamethod(object, "__newindex")
		if handler.isNil() || !vm.rawGet(t, key).isNil() {
			vm.rawSet(t, key, v)
			return
		}
		if handler.kind == kindFunction {
			vm.callBack(handler, object, key, v)
			return
		}
		object = handler
	}
}

// operator is an arithmetic operator.
type operator struct {
	event string
	apply func(a, b float64) float64
}

var (
	negation  = &operator{"__unm", func(a, _ float64) float64 { return -a }}
	operators = map[string]*operator{
		"+": {"__add", func(a, b float64) float64 { return a + b }},
		"-": {"__sub", func(a, b float64) float64 { return a - b }},
		"*": {"__mul", func(a, b float64) float64 { return a * b }},
		"/": {"__div", func(a, b float64) float64 { return a / b }},
		"^": {"__pow", math.Pow},
		"%": {"__mod", func(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) }},
	}
)

func (vm *VM) arithmetic(op *operator, a, b value, line int) value {
	x, okA := vm.toNumber(a)
	y, okB := vm.toNumber(b)
	if okA && okB {
		return number(op.apply(x, y))
	}
	vm.line = line
	return vm.delegate(a, b, op.event, "perform arithmetic on", okA)
}

// delegate leaves an operation to the metamethod of an operand, or fails.
func (vm *VM) delegate(a, b value, event, verb string, firstIsValid bool) value {
	handler := vm.metamethod(a, event)
	if handler.isNil() {
		handler = vm.metamethod(b, event)
	}
	if handler.isNil() {
		culprit := a
		if firstIsValid {
			culprit = b
		}
		vm.raise("attempt to %s a %s value", verb, culprit.kind)
	}
	return vm.callBack(handler, a, b)
}

func isText(v value) bool { return v.kind == kindString || v.kind == kindNumber }

// concat is a .. b .. c, which groups from the right.
func (vm *VM) concat(parts []value, line int) value {
	if !slices.ContainsFunc(parts, func(v value) bool { return !isText(v) }) {
		return vm.join(parts...)
	}
	vm.line = line
	right := parts[len(parts)-1]
	for _, left := range slices.Backward(parts[:len(parts)-1]) {
		if isText(left) && isText(right) {
			right = vm.join(left, right)
		} else {
			right = vm.delegate(left, right, "__concat", "concatenate", isText(left))
		}
	}
	return right
}

// join concatenates strings and numbers.
func (vm *VM) join(parts ...value) value {
	vm.text = vm.text[:0]
	for _, v := range parts {
		if v.kind == kindNumber {
			vm.text = appendNumber(vm.text, v.number, 14)
		} else {
			vm.text = append(vm.text, v.str()...)
		}
		if len(vm.text) > MaxString {
			break // allocString refuses it
		}
	}
	vm.spend(len(parts))
	vm.allocString(len(vm.text), len(vm.text))
	return str(string(vm.text))
}

// length is #v. Unlike Lua 5.1, it obeys a table's __len, as every release has.
func (vm *VM) length(v value, line int) value {
	if v.kind == kindString {
		return number(int(v.length))
	}
	vm.line = line
	if v.kind != kindTable {
		vm.raise("attempt to get length of a %s value", v.kind)
	}
	if handler := vm.metamethod(v, "__len"); handler.kind == kindFunction {
		return vm.callBack(handler, v)
	}
	return number(v.table().length())
}

// equal is a == b.
func (vm *VM) equal(a, b value, line int) bool {
	vm.scan(int(min(a.length, b.length)))
	if a.same(b) {
		return true
	}
	if a.kind != kindTable {
		return false
	}
	equal, _ := vm.compareBy("__eq", a, b, line)
	return equal
}

// less is a < b.
func (vm *VM) less(a, b value, line int) bool {
	if a.kind == kindNumber && b.kind == kindNumber {
		return a.number < b.number
	}
	if a.kind == kindString && b.kind == kindString {
		vm.scan(int(min(a.length, b.length)))
		return a.str() < b.str()
	}
	less, ok := vm.compareBy("__lt", a, b, line)
	if !ok {
		vm.raise("attempt to compare %s with %s", a.kind, b.kind)
	}
	return less
}

// lessOrEqual is a <= b.
func (vm *VM) lessOrEqual(a, b value, line int) bool {
	if a.kind == kindNumber && b.kind == kindNumber {
		return a.number <= b.number
	}
	if a.kind != b.kind {
		return vm.less(a, b, line) // fails, and names the operands in their order
	}
	if result, ok := vm.compareBy("__le", a, b, line); ok {
		return result
	}
	return !vm.less(b, a, line)
}

// compareBy calls the metamethod for a comparison, if both operands have the same one.
func (vm *VM) compareBy(event string, a, b value, line int) (result, ok bool) {
	vm.line = line
	handler := vm.metamethod(a, event)
	if handler.kind != kindFunction || !handler.same(vm.metamethod(b, event)) {
		return false, false
	}
	return vm.callBack(handler, a, b).isTrue(), true
}
