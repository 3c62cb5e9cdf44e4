package script

import (
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"strings"
)

const maxJSONDepth = 1000

var jsonLibrary = library{
	"encode": func(c call) []value {
		out := builder{vm: c.VM}
		c.encode(&out, c.anyArg(1), 1)
		return c.result(out.value())
	},
	"decode": func(c call) []value {
		text := c.stringArg(1)
		c.alloc(len(text))
		if c.spend(len(text) / 2); !json.Valid([]byte(text)) {
			c.raise("Expected value but found invalid JSON")
		}
		return c.result((&jsonReader{c.VM, text}).value())
	},
}

var jsonEscaper = func() *strings.Replacer {
	pairs := []string{`"`, `\"`, `\`, `\\`, "/", `\/`, "\b", `\b`, "\t", `\t`, "\n", `\n`, "\f", `\f`, "\r", `\r`, "\x7f", `\u007f`}
	for c := range rune(' ') {
		pairs = append(pairs, string(c), fmt.Sprintf(`\u%04x`, c))
	}
	return strings.NewReplacer(pairs...)
}()

func (vm *VM) encode(out *builder, v value, depth int) {
	switch v.kind {
	case kindString:
		out.add(`"` + jsonEscaper.Replace(v.str()) + `"`)
	case kindNumber:
		if math.IsInf(v.number, 0) || math.IsNaN(v.number) {
			vm.raise("Cannot serialise number: must not be NaN or Inf")
		}
		out.add(vm.display(v))
	case kindFalse, kindTrue:
		out.add(vm.display(v))
	case kindTable:
		if depth > maxJSONDepth {
			vm.raise("Cannot serialise, excessive nesting (%d)", depth)
		}
		vm.encodeTable(out, v.table(), depth+1)
	case kindFunction:
		vm.raise("Cannot serialise function: type not supported")
	default:
		out.add("null")
	}
}

// encodeTable writes an array if all keys are positive integers, and otherwise an object.
func (vm *VM) encodeTable(out *builder, t *table, depth int) {
	var keys []value
	isArray, last := true, 0.0
	for key, _ := vm.next(t, value{}); !key.isNil(); key, _ = vm.next(t, key) {
		vm.spend(4)
		n := key.number
		keys, last = append(keys, key), max(last, n)
		isArray = isArray && n >= 1 && n == math.Floor(n)
	}
	if isArray && last > 0 {
		if last > float64(max(10, 2*len(keys))) {
			vm.raise("Cannot serialise table: excessively sparse array")
		}
		for i, before := 1, "["; i <= int(last); i, before = i+1, "," {
			out.add(before)
			vm.encode(out, t.get(number(i)), depth)
		}
		out.add("]")
		return
	}
	out.add("{")
	for i, key := range keys {
		name, ok := key.toString()
		if !ok {
			vm.raise("Cannot serialise %s: table key must be a number or string", key.kind)
		}
		out.add(","[:min(i, 1)])
		vm.encode(out, str(name), depth)
		out.add(":")
		vm.encode(out, t.get(key), depth)
	}
	out.add("}")
}

// jsonReader walks valid JSON. encoding/json would replace bytes that are not UTF-8, which
// cjson keeps.
type jsonReader struct {
	vm   *VM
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
func (r *jsonReader) value() value {
	r.vm.spend(4)
	switch token := r.token(); token[0] {
	case ']', '}':
		return value{}
	case 'n':
		return value{kind: kindNull}
	case 't', 'f':
		return boolean(token == "true")
	case '"':
		r.vm.spend(16 * strings.Count(token, `\`))
		return str(jsonEscapes.ReplaceAllStringFunc(token[1:len(token)-1], func(escaped string) (text string) {
			json.Unmarshal([]byte(`"`+escaped+`"`), &text) // it is valid
			return text
		}))
	case '[', '{':
		r.vm.alloc(tableBytes)
		t := r.vm.newTable(0, 0)
		for v := r.value(); !v.isNil(); v = r.value() {
			if token == "[" {
				r.vm.rawSet(t, number(len(t.elements)+1), v)
			} else {
				r.vm.rawSet(t, v, r.value())
			}
		}
		return t.value()
	default:
		x, _ := parseNumber(token)
		return number(x)
	}
}
