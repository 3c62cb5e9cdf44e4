package script

import (
	"errors"
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"limitd/internal/store/data"
)

// Conversions and argument checks, as in Lua 5.1 on x86-64.

func parseNumber(s string) (float64, bool) {
	whole, i := int64(0), 0
	for ; i < min(len(s), 18) && s[i]-'0' <= 9; i++ {
		whole = 10*whole + int64(s[i]-'0')
	}
	if i == len(s) { // most arguments are whole numbers
		return float64(whole), i > 0
	}
	x, err := data.ParseFloat(strings.Trim(s, " \t\n\v\f\r"))
	return x, err == nil || errors.Is(err, strconv.ErrRange)
}

// toNumber converts an argument. It charges for parsing, because one call can have thousands.
func toNumber(L *lua.LState, i int) (float64, bool) {
	v := L.Get(i)
	if s, ok := v.(lua.LString); ok {
		L.Context().(*budget).spend(len(s) / 16)
		return parseNumber(string(s))
	}
	n, ok := v.(lua.LNumber)
	return float64(n), ok
}

func toString(v lua.LValue) (string, bool) {
	if n, ok := v.(lua.LNumber); ok {
		return data.FormatFloat(float64(n), 14), true
	}
	s, ok := v.(lua.LString)
	return string(s), ok
}

func display(v lua.LValue) string {
	if s, ok := toString(v); ok {
		return s
	}
	return v.String()
}

func truncate(x float64) int64 {
	if math.Abs(x) < 1<<63 {
		return int64(x)
	}
	return math.MinInt64
}

// field returns a string field of a table.
func field(v lua.LValue, name string) (string, bool) {
	t, ok := v.(*lua.LTable)
	if !ok {
		return "", false
	}
	s, ok := t.RawGetString(name).(lua.LString)
	return string(s), ok
}

func numberArg(L *lua.LState, i int) float64 {
	x, ok := toNumber(L, i)
	if !ok {
		L.TypeError(i, lua.LTNumber)
	}
	return x
}

// intArg clamps to 32 bits, so that sums and products of indexes cannot overflow.
func intArg(L *lua.LState, i int) int {
	return int(max(math.MinInt32, min(truncate(numberArg(L, i)), math.MaxInt32)))
}

func optionalInt(L *lua.LState, i, otherwise int) int {
	if L.Get(i) == lua.LNil {
		return otherwise
	}
	return intArg(L, i)
}

func stringArg(L *lua.LState, i int) string {
	s, ok := toString(L.Get(i))
	if !ok {
		L.TypeError(i, lua.LTString)
	}
	return s
}

// results returns values from a builtin.
func results(L *lua.LState, values ...lua.LValue) int {
	for _, v := range values {
		L.Push(v)
	}
	return len(values)
}

func raise(L *lua.LState, format string, args ...any) int {
	L.RaiseError(format, args...)
	return 0
}

// call calls a function for one result.
func call(L *lua.LState, fn lua.LValue, args ...lua.LValue) lua.LValue {
	L.Push(fn)
	L.Call(results(L, args...), 1)
	defer L.Pop(1)
	return L.Get(-1)
}

// builder builds a string within the budget.
type builder struct {
	vm *VM
	b  strings.Builder
}

func (b *builder) add(s string) {
	b.vm.spend(1)
	b.vm.allocString(len(s), b.b.Len()+len(s))
	b.b.WriteString(s)
}

func (b *builder) value() lua.LValue { return lua.LString(b.b.String()) }
