package script

import (
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// maxResults bounds unpack and string.byte, as Lua's C stack does.
const maxResults = 8000

func baseLibrary() library {
	return library{
		"assert": assert, "error": raiseValue, "pcall": pcall, "xpcall": xpcall, "next": next, "select": choose,
		"unpack": unpack, "tonumber": tonumber, "tostring": tostring, "setmetatable": setmetatable,
		"type":         func(_ *VM, L *lua.LState) int { return results(L, lua.LString(L.CheckAny(1).Type().String())) },
		"getmetatable": func(_ *VM, L *lua.LState) int { return results(L, L.GetMetatable(L.CheckAny(1))) },
		"rawequal":     func(_ *VM, L *lua.LState) int { return results(L, lua.LBool(L.CheckAny(1) == L.CheckAny(2))) },
		"rawget":       func(vm *VM, L *lua.LState) int { return results(L, vm.contents(L).RawGet(L.CheckAny(2))) },
		"rawset": func(vm *VM, L *lua.LState) int {
			vm.rawSet(L, L.CheckTable(1), L.CheckAny(2), L.CheckAny(3))
			return results(L, L.Get(1))
		},
		"pairs": func(vm *VM, L *lua.LState) int {
			return results(L, vm.globals.RawGetString("next"), L.CheckTable(1), lua.LNil)
		},
		"ipairs": func(vm *VM, L *lua.LState) int {
			return results(L, vm.globals.RawGetString("(ipairs)"), L.CheckTable(1), lua.LNumber(0))
		},
		"(ipairs)": func(_ *VM, L *lua.LState) int {
			i := intArg(L, 2) + 1
			if v := L.CheckTable(1).RawGetInt(i); v != lua.LNil {
				return results(L, lua.LNumber(i), v)
			}
			return 0
		},
	}
}

// contents is the first argument, or the globals if that is their view.
func (vm *VM) contents(L *lua.LState) *lua.LTable {
	if t := L.CheckTable(1); t != vm.env {
		return t
	}
	return vm.globals
}

// next reads the clock each time, because the table skips any number of deleted keys.
func (vm *VM) next(t *lua.LTable, after lua.LValue) (key, value lua.LValue) {
	vm.check()
	return t.Next(after)
}

func next(vm *VM, L *lua.LState) int {
	if key, value := vm.next(vm.contents(L), L.Get(2)); key != lua.LNil {
		return results(L, key, value)
	}
	return results(L, lua.LNil)
}

func assert(_ *VM, L *lua.LState) int {
	if lua.LVIsFalse(L.CheckAny(1)) {
		raise(L, "%.1024s", L.OptString(2, "assertion failed!"))
	}
	return L.GetTop()
}

func raiseValue(vm *VM, L *lua.LState) int {
	if text, ok := toString(L.Get(1)); ok && optionalInt(L, 2, 1) > 0 && position.MatchString(L.Where(1)) {
		raise(L, "%.1024s", text)
	}
	return vm.throw(L, L.Get(1))
}

func (vm *VM) throw(L *lua.LState, v lua.LValue) int {
	vm.raised = L.Where(1)
	L.Error(v, 0)
	return 0
}

func pcall(vm *VM, L *lua.LState) int {
	L.CheckAny(1)
	n, cause := vm.protected(L)
	if cause == nil {
		return n
	}
	if text, ok := field(cause, "err"); ok { // as in Redis
		cause = lua.LString(text)
	}
	return results(L, lua.LFalse, cause)
}

func xpcall(vm *VM, L *lua.LState) int {
	handler := L.CheckAny(2)
	L.SetTop(1)
	n, cause := vm.protected(L)
	if cause == nil {
		return n
	}
	return results(L, lua.LFalse, call(L, handler, cause))
}

func choose(_ *VM, L *lua.LState) int {
	if L.Get(1) == lua.LString("#") {
		return results(L, lua.LNumber(L.GetTop()-1))
	}
	i := intArg(L, 1)
	if i < 0 {
		i += L.GetTop()
	}
	if i < 1 {
		L.ArgError(1, "index out of range")
	}
	return max(0, L.GetTop()-i)
}

func unpack(vm *VM, L *lua.LState) int {
	t := L.CheckTable(1)
	first, last := optionalInt(L, 2, 1), optionalInt(L, 3, t.Len())
	if last-first >= maxResults {
		raise(L, "too many results to unpack")
	}
	for i := first; i <= last; i++ {
		vm.spend(1)
		L.Push(element(t, i))
	}
	return max(0, last-first+1)
}

func tonumber(_ *VM, L *lua.LState) int {
	L.CheckAny(1)
	x, ok := toNumber(L, 1)
	if base := optionalInt(L, 2, 10); base < 2 || base > 36 {
		L.ArgError(2, "base out of range")
	} else if base != 10 {
		text := strings.TrimSpace(stringArg(L, 1))
		if base == 16 {
			text = strings.TrimPrefix(strings.TrimPrefix(text, "0x"), "0X")
		}
		n, err := strconv.ParseUint(text, base, 64)
		x, ok = float64(n), err == nil || n > 0 // too large a number saturates
	}
	if !ok {
		return results(L, lua.LNil)
	}
	return results(L, lua.LNumber(x))
}

func tostring(_ *VM, L *lua.LState) int {
	if fn := L.GetMetaField(L.CheckAny(1), "__tostring"); fn != lua.LNil {
		return results(L, call(L, fn, L.Get(1)))
	}
	return results(L, lua.LString(display(L.Get(1))))
}

func setmetatable(vm *VM, L *lua.LState) int {
	t := L.CheckTable(1)
	if L.CheckTypes(2, lua.LTNil, lua.LTTable); vm.frozen[t] {
		raise(L, errReadOnly)
	}
	if L.GetMetaField(t, "__metatable") != lua.LNil {
		raise(L, "cannot change a protected metatable")
	}
	t.Metatable = L.Get(2)
	return results(L, t)
}
