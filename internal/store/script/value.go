package script

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unsafe"

	"limitd/internal/store/data"
)

// kind is the type of a value. The two that count as false come first.
type kind uint8

const (
	kindNil kind = iota
	kindFalse
	kindTrue
	kindNumber
	kindString
	kindTable
	kindFunction
	kindNull // cjson.null, the only userdata
)

var kindNames = [...]string{"nil", "boolean", "boolean", "number", "string", "table", "function", "userdata"}

func (k kind) String() string { return kindNames[k] }

// value is a Lua value, and its zero is nil. It fits into registers, and making one allocates nothing.
// Only this file touches ref, and checks the kind before each conversion.
//
// Go's == compares strings by their address. Use [value.same].
type value struct {
	ref    unsafe.Pointer // a string's bytes, a *table or a *function
	number float64        // 0 for other kinds
	length uint32         // of a string, and 0 for other kinds
	kind   kind
}

func number[T int | int32 | int64 | float64](x T) value {
	return value{kind: kindNumber, number: float64(x)}
}

func boolean(b bool) value {
	if b {
		return value{kind: kindTrue}
	}
	return value{kind: kindFalse}
}

func str(s string) value {
	return value{kind: kindString, ref: unsafe.Pointer(unsafe.StringData(s)), length: uint32(len(s))}
}

func (t *table) value() value    { return value{kind: kindTable, ref: unsafe.Pointer(t)} }
func (f *function) value() value { return value{kind: kindFunction, ref: unsafe.Pointer(f)} }

func (v value) isNil() bool  { return v.kind == kindNil }
func (v value) isTrue() bool { return v.kind > kindFalse }

// str is empty if v is not a string.
func (v value) str() string { return unsafe.String((*byte)(v.ref), v.length) }

// table is nil if v is not a table.
func (v value) table() *table {
	if v.kind != kindTable {
		return nil
	}
	return (*table)(v.ref)
}

// function is nil if v is not a function.
func (v value) function() *function {
	if v.kind != kindFunction {
		return nil
	}
	return (*function)(v.ref)
}

// same is equality without metamethods.
func (v value) same(other value) bool {
	if v.kind == kindString {
		return other.kind == kindString && v.str() == other.str()
	}
	return v == other
}

// display is tostring without metamethods. Some scripts take tostring({}) for a unique name, and
// runs reuse their memory, so an address is shown with an offset that differs for each run.
func (vm *VM) display(v value) string {
	switch v.kind {
	case kindNil:
		return "nil"
	case kindFalse, kindTrue:
		return strconv.FormatBool(v.isTrue())
	case kindNumber, kindString:
		text, _ := v.toString()
		return text
	}
	return fmt.Sprintf("%s: 0x%012x", v.kind, (uint64(uintptr(v.ref))+vm.seed)%(1<<48))
}

// Conversions, as in Lua 5.1 on x86-64.

func (v value) toString() (string, bool) {
	if v.kind == kindNumber {
		return data.FormatFloat(v.number, 14), true
	}
	return v.str(), v.kind == kindString
}

// appendNumber appends x with that many significant digits, which are 14 to 17.
func appendNumber(b []byte, x float64, digits int) []byte {
	whole := truncate(x)
	if whole != 0 && float64(whole) == x && math.Abs(x) < math.Pow10(digits) {
		return strconv.AppendInt(b, whole, 10)
	}
	return append(b, data.FormatFloat(x, digits)...)
}

func (vm *VM) toNumber(v value) (float64, bool) {
	if v.kind == kindString {
		vm.spend(int(v.length) / 16)
		vm.exert(1) // "5e-324" takes many microseconds, and one statement can convert thousands
		return parseNumber(v.str())
	}
	return v.number, v.kind == kindNumber
}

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

func truncate(x float64) int64 {
	if math.Abs(x) < 1<<63 {
		return int64(x)
	}
	return math.MinInt64
}
