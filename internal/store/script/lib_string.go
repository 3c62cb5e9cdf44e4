package script

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"limitd/internal/store/data"
)

var stringLibrary = library{
	"format": format, "find": find, "match": match, "gmatch": gmatch, "gfind": gmatch, "gsub": gsub,
	"lower": changeCase('A'), "upper": changeCase('a'), "reverse": editBytes(slices.Reverse[[]byte]),
	"len": func(c call) []value { return c.result(number(len(c.stringArg(1)))) },
	"sub": func(c call) []value {
		return c.result(str(substring(c.stringArg(1), c.intArg(2), c.optionalInt(3, -1))))
	},
	"rep": func(c call) []value {
		s, n := c.stringArg(1), max(0, c.intArg(2))
		c.allocString(n*len(s), n*len(s))
		return c.result(str(strings.Repeat(s, n)))
	},
	"byte": func(c call) []value {
		first := c.optionalInt(2, 1)
		s := substring(c.stringArg(1), first, c.optionalInt(3, first))
		if c.spend(len(s)); len(s) > maxResults {
			c.raise("string slice too long")
		}
		from := c.top
		for _, b := range []byte(s) {
			c.push(number(int(b)))
		}
		return c.pop(from)
	},
	"char": func(c call) []value {
		c.alloc(len(c.args))
		b := make([]byte, len(c.args))
		for i := range b {
			code := c.intArg(i + 1)
			b[i] = byte(code)
			if int(b[i]) != code {
				c.argError(i+1, "invalid value")
			}
		}
		return c.result(str(string(b)))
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

func editBytes(edit func([]byte)) builtin {
	return func(c call) []value {
		b := []byte(c.stringArg(1))
		c.alloc(2 * len(b))
		edit(b)
		return c.result(str(string(b)))
	}
}

// changeCase flips the 26 letters from first on.
func changeCase(first byte) builtin {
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

func format(c call) []value {
	out, rest := builder{vm: c.VM}, c.stringArg(1)
	for arg := 2; ; {
		text, after, more := strings.Cut(rest, "%")
		if out.add(text); !more {
			return c.result(out.value())
		}
		c.spend(16)
		m := directive.FindStringSubmatch(after[:min(len(after), 12)])
		if m == nil {
			c.raise("invalid option '%%%.1s' to 'format'", after)
		}
		if rest = after[len(m[0]):]; m[4] == "%" {
			out.add("%")
			continue
		}
		out.add(formatOne(c, arg, m[1], m[2], m[3], m[4]))
		arg++
	}
}

// formatOne is C's sprintf for one directive.
func formatOne(c call, arg int, flags, width, precision, verb string) (text string) {
	switch verb {
	case "d", "i":
		return fmt.Sprintf("%"+flags+width+precision+"d", truncate(c.numberArg(arg)))
	case "o", "u", "x", "X":
		return fmt.Sprintf("%"+flags+width+precision+strings.Replace(verb, "u", "d", 1), uint64(truncate(c.numberArg(arg))))
	case "q":
		return `"` + quoter.Replace(c.stringArg(arg)) + `"`
	case "c":
		text = string([]byte{byte(c.intArg(arg))})
	case "s":
		text = c.stringArg(arg)
		if precision != "" {
			most, _ := strconv.Atoi(precision[1:])
			text = text[:min(len(text), most)]
		}
	default:
		x := c.numberArg(arg)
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
func start(c call, s string) int {
	return min(max(1, absolute(c.optionalInt(3, 1), s))-1, len(s))
}

func find(c call) []value {
	s, pattern := c.stringArg(1), c.stringArg(2)
	from := start(c, s)
	if c.arg(4).isTrue() || !strings.ContainsAny(pattern, "^$*+?.([%-") {
		before, _, found := strings.Cut(s[from:], pattern)
		if c.spend(len(before) / 32); found {
			return c.results(number(from+len(before)+1), number(from+len(before)+len(pattern)))
		}
	} else if m := sharedMatcher(c, true); m.search(from) {
		return append(c.results(number(m.from+1), number(m.to)), m.values()[:len(m.captures)]...)
	}
	return c.result(value{})
}

func match(c call) []value {
	if m := sharedMatcher(c, true); m.search(start(c, m.subject)) {
		return m.appendValues(c.results())
	}
	return c.result(value{})
}

func gmatch(c call) []value {
	m, from := newMatcher(c, false), 0
	iterator := &function{name: "gmatch", builtin: func(call) []value {
		if !m.search(from) {
			return nil
		}
		from = max(m.to, m.from+1)
		return m.values()
	}}
	return c.result(iterator.value())
}

func gsub(c call) []value {
	m, out, count, copied := newMatcher(c, true), builder{vm: c.VM}, 0, 0
	most := c.optionalInt(4, math.MaxInt)
	c.argOfKind(3, kindString, kindNumber, kindTable, kindFunction)
	if m.anchored {
		most = min(most, 1)
	}
	for from := 0; count < most && m.search(from); count++ {
		out.add(m.subject[copied:m.from])
		replace(c, &out, m)
		copied, from = m.to, max(m.to, m.from+1)
	}
	out.add(m.subject[copied:])
	return c.results(out.value(), number(count))
}

// replace adds the replacement of a match.
func replace(c call, out *builder, m *matcher) {
	var v value
	switch with := c.arg(3); with.kind {
	case kindFunction:
		v = c.callBack(with, m.values()...)
	case kindTable:
		v = c.index(with, m.values()[0], c.line)
	default:
		expand(c, out, m, c.display(with))
		return
	}
	text, ok := v.toString()
	if !v.isTrue() {
		text = m.whole()
	} else if !ok {
		c.raise("invalid replacement value (a %s)", v.kind)
	}
	out.add(text)
}

func expand(c call, out *builder, m *matcher, template string) {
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
			c.raise("invalid capture index")
		default:
			out.add(c.display(m.values()[n-1]))
		}
		template = rest[1:]
	}
}
