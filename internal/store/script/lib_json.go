package script

import (
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

const maxJSONDepth = 1000

var jsonLibrary = library{
	"encode": func(vm *VM, L *lua.LState) int {
		out := builder{vm: vm}
		vm.encode(L, &out, L.CheckAny(1), 1)
		return results(L, out.value())
	},
	"decode": func(vm *VM, L *lua.LState) int {
		text := stringArg(L, 1)
		vm.alloc(len(text))
		if vm.spend(len(text) / 2); !json.Valid([]byte(text)) {
			raise(L, "Expected value but found invalid JSON")
		}
		return results(L, (&jsonReader{vm, L, text}).value())
	},
}

var jsonEscaper = func() *strings.Replacer {
	pairs := []string{`"`, `\"`, `\`, `\\`, "/", `\/`, "\b", `\b`, "\t", `\t`, "\n", `\n`, "\f", `\f`, "\r", `\r`, "\x7f", `\u007f`}
	for c := range rune(' ') {
		pairs = append(pairs, string(c), fmt.Sprintf(`\u%04x`, c))
	}
	return strings.NewReplacer(pairs...)
}()

func (vm *VM) encode(L *lua.LState, out *builder, v lua.LValue, depth int) {
	switch v := v.(type) {
	case lua.LString:
		out.add(`"` + jsonEscaper.Replace(string(v)) + `"`)
	case lua.LNumber:
		if math.IsInf(float64(v), 0) || math.IsNaN(float64(v)) {
			raise(L, "Cannot serialise number: must not be NaN or Inf")
		}
		out.add(display(v))
	case lua.LBool:
		out.add(v.String())
	case *lua.LTable:
		if depth > maxJSONDepth {
			raise(L, "Cannot serialise, excessive nesting (%d)", depth)
		}
		vm.encodeTable(L, out, v, depth+1)
	case *lua.LFunction:
		raise(L, "Cannot serialise function: type not supported")
	default:
		out.add("null")
	}
}

// encodeTable writes an array if all keys are positive integers, and otherwise an object.
func (vm *VM) encodeTable(L *lua.LState, out *builder, t *lua.LTable, depth int) {
	var keys []lua.LValue
	isArray, last := true, 0.0
	for key, _ := vm.next(t, lua.LNil); key != lua.LNil; key, _ = vm.next(t, key) {
		vm.spend(4)
		n, _ := key.(lua.LNumber)
		keys, last = append(keys, key), max(last, float64(n))
		isArray = isArray && n >= 1 && float64(n) == math.Floor(float64(n))
	}
	if isArray && last > 0 {
		if last > float64(max(10, 2*len(keys))) {
			raise(L, "Cannot serialise table: excessively sparse array")
		}
		for i, before := 1, "["; i <= int(last); i, before = i+1, "," {
			out.add(before)
			vm.encode(L, out, element(t, i), depth)
		}
		out.add("]")
		return
	}
	out.add("{")
	for i, key := range keys {
		name, ok := toString(key)
		if !ok {
			raise(L, "Cannot serialise %s: table key must be a number or string", key.Type())
		}
		out.add(","[:min(i, 1)])
		vm.encode(L, out, lua.LString(name), depth)
		out.add(":")
		vm.encode(L, out, t.RawGet(key), depth)
	}
	out.add("}")
}

// jsonReader walks valid JSON. encoding/json would replace bytes that are not UTF-8, which
// cjson keeps.
type jsonReader struct {
	vm   *VM
	L    *lua.LState
	rest string
}

var jsonEscapes = regexp.MustCompile(`(\\u....|\\.)+`)

func (r *jsonReader) token() (token string) {
	s, end := strings.TrimLeft(r.rest, " \t\r\n,:"), 1
	switch s[0] {
	case '{', '}', '[', ']':
	case '"':
		for ; s[end] != '"'; end++ {
			if s[end] == '\\' {
				end++
			}
		}
		end++
	default:
		end = len(s) - len(strings.TrimLeft(s, "0123456789+-.Eaeflnrstu"))
	}
	token, r.rest = s[:end], s[end:]
	return token
}

// value returns nil at the end of an array or object.
func (r *jsonReader) value() lua.LValue {
	r.vm.spend(4)
	switch token := r.token(); token[0] {
	case ']', '}':
		return nil
	case 'n':
		return r.vm.null
	case 't', 'f':
		return lua.LBool(token == "true")
	case '"':
		r.vm.spend(16 * strings.Count(token, `\`))
		return lua.LString(jsonEscapes.ReplaceAllStringFunc(token[1:len(token)-1], func(escaped string) (text string) {
			json.Unmarshal([]byte(`"`+escaped+`"`), &text) // it is valid
			return text
		}))
	case '[', '{':
		r.vm.alloc(tableBytes)
		t := r.L.CreateTable(0, 1)
		for v := r.value(); v != nil; v = r.value() {
			if token == "[" {
				r.vm.rawSet(r.L, t, lua.LNumber(t.Len()+1), v)
			} else {
				r.vm.rawSet(r.L, t, v, r.value())
			}
		}
		return t
	default:
		x, _ := parseNumber(token)
		return lua.LNumber(x)
	}
}
