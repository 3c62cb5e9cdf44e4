package script

import (
	"sort"

	lua "github.com/yuin/gopher-lua"
)

var tableLibrary = library{
	"insert": tableInsert, "remove": tableRemove, "concat": tableConcat, "sort": tableSort,
	"getn": func(_ *VM, L *lua.LState) int { return results(L, lua.LNumber(L.CheckTable(1).Len())) },
	"maxn": func(vm *VM, L *lua.LState) int {
		var most lua.LNumber
		L.CheckTable(1).ForEach(func(key, _ lua.LValue) {
			vm.spend(1)
			n, _ := key.(lua.LNumber)
			most = max(most, n)
		})
		return results(L, most)
	},
}

func element(t *lua.LTable, i int) lua.LValue {
	if i >= 1 && i <= MaxArray {
		return t.RawGetInt(i)
	}
	return t.RawGetH(lua.LNumber(i))
}

func tableInsert(vm *VM, L *lua.LState) int {
	t := L.CheckTable(1)
	i := t.Len() + 1
	place := i
	if L.GetTop() == 3 {
		place = intArg(L, 2)
	} else if L.GetTop() != 2 {
		raise(L, "wrong number of arguments to 'insert'")
	}
	for ; i > place; i-- {
		vm.rawSet(L, t, lua.LNumber(i), element(t, i-1))
	}
	vm.rawSet(L, t, lua.LNumber(place), L.Get(-1))
	return 0
}

// tableRemove needs no check for read-only tables, which have no elements.
func tableRemove(vm *VM, L *lua.LState) int {
	t := L.CheckTable(1)
	n := t.Len()
	place := optionalInt(L, 2, n)
	if place < 1 || place > n {
		return 0
	}
	vm.spend((n - place) / 16)
	return results(L, t.Remove(place))
}

func tableConcat(vm *VM, L *lua.LState) int {
	t, separator, out := L.CheckTable(1), "", builder{vm: vm}
	if L.Get(2) != lua.LNil {
		separator = stringArg(L, 2)
	}
	for i, last := optionalInt(L, 3, 1), optionalInt(L, 4, t.Len()); i <= last; i++ {
		text, ok := toString(element(t, i))
		if !ok {
			raise(L, "invalid value (%s) at index %d in table for 'concat'", element(t, i).Type(), i)
		}
		if out.add(text); i < last {
			out.add(separator)
		}
	}
	return results(L, out.value())
}

func tableSort(vm *VM, L *lua.LState) int {
	t, less := L.CheckTable(1), L.OptFunction(2, nil)
	vm.alloc(elementBytes * t.Len())
	items := make([]lua.LValue, t.Len())
	for i := range items {
		items[i] = t.RawGetInt(i + 1)
	}
	sort.Slice(items, func(i, j int) bool {
		if vm.spend(2); less == nil {
			return L.LessThan(items[i], items[j])
		}
		return lua.LVAsBool(call(L, less, items[i], items[j]))
	})
	for i, item := range items {
		t.RawSetInt(i+1, item)
	}
	return 0
}
