package script

import (
	"math"

	lua "github.com/yuin/gopher-lua"
)

// What gopher-lua allocates, roughly, in bytes.
const (
	tableBytes   = 512
	elementBytes = 80 // with the copies that growing makes
	gapBytes     = 24 // an unset element below a set one
	fieldBytes   = 128
)

const errReadOnly = "Attempt to modify a readonly table"

// operators are the functions that rewrite.go calls. A script cannot shadow their names.
var operators = library{
	"(call)": func(vm *VM, L *lua.LState) int {
		if fn, _ := L.Get(1).(*lua.LFunction); fn != vm.redisCall {
			L.Call(L.GetTop()-1, 0)
			return 0
		}
		L.Remove(1)
		vm.command(L, onlyRaises)
		return 0
	},
	"(set)": func(vm *VM, L *lua.LState) int {
		vm.assign(L, L.Get(1), L.Get(2), L.Get(3))
		return 0
	},
	"(table)": func(vm *VM, L *lua.LState) int {
		vm.alloc(tableBytes + elementBytes*L.CheckTable(1).Len())
		return 1
	},
	"(key)": func(vm *VM, L *lua.LState) int {
		if n, _ := L.CheckAny(1).(lua.LNumber); n > 0 && n <= MaxArray {
			vm.noteScan(gapBytes * int(n))
			vm.alloc(elementBytes + gapBytes*int(n))
		}
		return 1
	},
	"(concat)": func(vm *VM, L *lua.LState) int {
		a, okA := toString(L.Get(1))
		b, okB := toString(L.Get(2))
		if !okA || !okB {
			return metamethod(L, "__concat", "concatenate", okA)
		}
		vm.allocString(len(a)+len(b), len(a)+len(b))
		return results(L, lua.LString(a+b))
	},
	"(mod)": arithmetic("__mod", func(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) }),
	"(for)": func(_ *VM, L *lua.LState) int {
		x, ok := toNumber(L, 1)
		if !ok {
			raise(L, "'for' initial value, limit and step must be numbers")
		}
		return results(L, lua.LNumber(x))
	},
}

// stringArithmetic is in the metatable of strings, which gopher-lua consults before it would
// convert "010" as an octal number.
func stringArithmetic() library {
	lib := library{"__unm": unary(func(x float64) float64 { return -x })}
	for event, fn := range map[string]func(a, b float64) float64{
		"__add": func(a, b float64) float64 { return a + b },
		"__sub": func(a, b float64) float64 { return a - b },
		"__mul": func(a, b float64) float64 { return a * b },
		"__div": func(a, b float64) float64 { return a / b },
		"__pow": math.Pow,
	} {
		lib[event] = arithmetic(event, fn)
	}
	return lib
}

func arithmetic(event string, fn func(a, b float64) float64) func(*VM, *lua.LState) int {
	return func(_ *VM, L *lua.LState) int {
		a, okA := toNumber(L, 1)
		b, okB := toNumber(L, 2)
		if !okA || !okB {
			return metamethod(L, event, "perform arithmetic on", okA)
		}
		return results(L, lua.LNumber(fn(a, b)))
	}
}

// metamethod leaves an operation to an operand that is a table, or fails.
func metamethod(L *lua.LState, event, verb string, firstIsValid bool) int {
	a, b := L.Get(1), L.Get(2)
	for _, v := range []lua.LValue{a, b} {
		if fn := L.GetMetaField(v, event); v.Type() == lua.LTTable && fn != lua.LNil {
			return results(L, call(L, fn, a, b))
		}
	}
	if firstIsValid {
		a = b
	}
	return raise(L, "attempt to %s a %s value", verb, a.Type())
}

// assign is target[key] = value. It follows __newindex itself, which could lead to a library.
func (vm *VM) assign(L *lua.LState, target, key, value lua.LValue) {
	for ; ; vm.spend(4) {
		t, ok := target.(*lua.LTable)
		if !ok {
			raise(L, "attempt to index a %s value", target.Type())
		}
		if target = L.GetMetaField(t, "__newindex"); target == lua.LNil || t.RawGet(key) != lua.LNil {
			vm.rawSet(L, t, key, value)
			return
		}
		if target.Type() == lua.LTFunction {
			call(L, target, t, key, value)
			return
		}
	}
}

// rawSet is the only way in which a script changes a table.
func (vm *VM) rawSet(L *lua.LState, t *lua.LTable, key, value lua.LValue) {
	vm.spend(2)
	switch n, _ := key.(lua.LNumber); {
	case vm.frozen[t]:
		raise(L, errReadOnly)
	case t.RawGet(key) != lua.LNil:
		if value == lua.LNil && n >= 1 && n <= MaxArray {
			vm.noteScan(gapBytes * int(n))
		}
	case value == lua.LNil && key != lua.LNil:
		return
	case n == MaxArray+1 && t.RawGetInt(MaxArray) != lua.LNil:
		vm.stop("%d elements in a table", MaxArray)
	case n >= 1 && n <= MaxArray: // the array is filled up to the index
		vm.alloc(elementBytes + gapBytes*max(0, int(n)-t.Len()-1))
	default:
		vm.alloc(fieldBytes)
	}
	L.RawSet(t, key, value)
}
