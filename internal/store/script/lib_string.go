package script

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"limitd/internal/store/data"
)

var stringLibrary = library{
	"format": format, "find": find, "match": match, "gmatch": gmatch, "gsub": gsub,
	"lower": changeCase('A'), "upper": changeCase('a'), "reverse": editBytes(slices.Reverse[[]byte]),
	"len": func(_ *VM, L *lua.LState) int { return results(L, lua.LNumber(len(stringArg(L, 1)))) },
	"sub": func(_ *VM, L *lua.LState) int {
		return results(L, lua.LString(substring(stringArg(L, 1), intArg(L, 2), optionalInt(L, 3, -1))))
	},
	"rep": func(vm *VM, L *lua.LState) int {
		s, n := stringArg(L, 1), max(0, intArg(L, 2))
		vm.allocString(n*len(s), n*len(s))
		return results(L, lua.LString(strings.Repeat(s, n)))
	},
	"byte": func(vm *VM, L *lua.LState) int {
		first := optionalInt(L, 2, 1)
		s := substring(stringArg(L, 1), first, optionalInt(L, 3, first))
		if vm.spend(len(s)); len(s) > maxResults {
			raise(L, "string slice too long")
		}
		for _, c := range []byte(s) {
			L.Push(lua.LNumber(c))
		}
		return len(s)
	},
	"char": func(vm *VM, L *lua.LState) int {
		vm.alloc(L.GetTop())
		b := make([]byte, L.GetTop())
		for i := range b {
			c := intArg(L, i+1)
			if b[i] = byte(c); int(b[i]) != c {
				L.ArgError(i+1, "invalid value")
			}
		}
		return results(L, lua.LString(b))
	},
}

// absolute resolves a position that counts from the end.
func absolute(i int, s string) int {
	if i < 0 {
		return max(0, i+len(s)+1)
	}
	return i
}

func substring(s string, first, last int) string {
	last = min(absolute(last, s), len(s))
	return s[min(max(1, absolute(first, s))-1, last):last]
}

func editBytes(edit func([]byte)) func(*VM, *lua.LState) int {
	return func(vm *VM, L *lua.LState) int {
		b := []byte(stringArg(L, 1))
		vm.alloc(2 * len(b))
		edit(b)
		return results(L, lua.LString(b))
	}
}

// changeCase flips the 26 letters from first on.
func changeCase(first byte) func(*VM, *lua.LState) int {
	return editBytes(func(b []byte) {
		for i, c := range b {
			if c-first < 26 {
				b[i] ^= 0x20
			}
		}
	})
}

var (
	directive = regexp.MustCompile(`^([-+ #0]{0,5})(\d{0,2})(\.\d{0,2})?([cdiouxXeEfgGqs%])`)
	quoter    = strings.NewReplacer(`"`, `\"`, `\`, `\\`, "\n", "\\\n", "\r", `\r`, "\x00", `\000`)
)

func format(vm *VM, L *lua.LState) int {
	out, rest := builder{vm: vm}, stringArg(L, 1)
	for arg := 2; ; {
		text, after, more := strings.Cut(rest, "%")
		if out.add(text); !more {
			return results(L, out.value())
		}
		vm.spend(16)
		m := directive.FindStringSubmatch(after[:min(len(after), 12)])
		if m == nil {
			return raise(L, "invalid option '%%%.1s' to 'format'", after)
		}
		if rest = after[len(m[0]):]; m[4] == "%" {
			out.add("%")
			continue
		}
		out.add(formatOne(L, arg, m[1], m[2], m[3], m[4]))
		arg++
	}
}

// formatOne is C's sprintf for one directive.
func formatOne(L *lua.LState, arg int, flags, width, precision, verb string) (text string) {
	switch verb {
	case "d", "i":
		return fmt.Sprintf("%"+flags+width+precision+"d", truncate(numberArg(L, arg)))
	case "o", "u", "x", "X":
		return fmt.Sprintf("%"+flags+width+precision+strings.Replace(verb, "u", "d", 1), uint64(truncate(numberArg(L, arg))))
	case "q":
		return `"` + quoter.Replace(stringArg(L, arg)) + `"`
	case "c":
		text = string([]byte{byte(intArg(L, arg))})
	case "s":
		if text = stringArg(L, arg); precision != "" {
			most, _ := strconv.Atoi(precision[1:])
			text = text[:min(len(text), most)]
		}
	default:
		x := numberArg(L, arg)
		if !math.IsInf(x, 0) && !math.IsNaN(x) {
			return fmt.Sprintf("%"+flags+width+cmp.Or(precision, ".6")+verb, x)
		}
		text = data.FormatFloat(x, 14)
	}
	least, _ := strconv.Atoi(width) // in bytes, where fmt counts characters
	padding := strings.Repeat(" ", max(0, least-len(text)))
	if strings.Contains(flags, "-") {
		return text + padding
	}
	return padding + text
}

// start is the offset from which find and match search.
func start(L *lua.LState, s string) int {
	return min(max(1, absolute(optionalInt(L, 3, 1), s))-1, len(s))
}

func find(vm *VM, L *lua.LState) int {
	s, pattern := stringArg(L, 1), stringArg(L, 2)
	from := start(L, s)
	if L.ToBool(4) || !strings.ContainsAny(pattern, "^$*+?.([%-") {
		before, _, found := strings.Cut(s[from:], pattern)
		if vm.spend(len(before) / 32); found {
			return results(L, lua.LNumber(from+len(before)+1), lua.LNumber(from+len(before)+len(pattern)))
		}
	} else if m := newMatcher(vm, L, true); m.search(from) {
		return results(L, lua.LNumber(m.from+1), lua.LNumber(m.to)) + results(L, m.values()[:len(m.captures)]...)
	}
	return results(L, lua.LNil)
}

func match(vm *VM, L *lua.LState) int {
	if m := newMatcher(vm, L, true); m.search(start(L, m.subject)) {
		return results(L, m.values()...)
	}
	return results(L, lua.LNil)
}

func gmatch(vm *VM, L *lua.LState) int {
	m, from := newMatcher(vm, L, false), 0
	return results(L, L.NewFunction(func(L *lua.LState) int {
		if !m.search(from) {
			return 0
		}
		from = max(m.to, m.from+1)
		return results(L, m.values()...)
	}))
}

func gsub(vm *VM, L *lua.LState) int {
	m, out, count, copied := newMatcher(vm, L, true), builder{vm: vm}, 0, 0
	most := optionalInt(L, 4, math.MaxInt)
	if L.CheckTypes(3, lua.LTString, lua.LTNumber, lua.LTTable, lua.LTFunction); m.anchored {
		most = min(most, 1)
	}
	for from := 0; count < most && m.search(from); count++ {
		out.add(m.subject[copied:m.from])
		replace(L, &out, m)
		copied, from = m.to, max(m.to, m.from+1)
	}
	out.add(m.subject[copied:])
	return results(L, out.value(), lua.LNumber(count))
}

// replace adds the replacement of a match.
func replace(L *lua.LState, out *builder, m *matcher) {
	var v lua.LValue
	switch with := L.Get(3).(type) {
	case *lua.LFunction:
		v = call(L, with, m.values()...)
	case *lua.LTable:
		v = L.GetTable(with, m.values()[0])
	default:
		expand(L, out, m, display(with))
		return
	}
	text, ok := toString(v)
	if lua.LVIsFalse(v) {
		text = m.whole()
	} else if !ok {
		raise(L, "invalid replacement value (a %s)", v.Type())
	}
	out.add(text)
}

func expand(L *lua.LState, out *builder, m *matcher, template string) {
	for {
		text, rest, _ := strings.Cut(template, "%")
		if out.add(text); rest == "" {
			return
		}
		switch n := int(rest[0] - '0'); {
		case n > 9:
			out.add(rest[:1])
		case n == 0:
			out.add(m.whole())
		case n > max(1, len(m.captures)):
			raise(L, "invalid capture index")
		default:
			out.add(display(m.values()[n-1]))
		}
		template = rest[1:]
	}
}
