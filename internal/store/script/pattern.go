package script

import (
	"slices"
	"strings"
)

// Lua patterns (reference manual 5.4.1), compiled to a list of items and matched by
// backtracking. Every attempt is charged to the budget.

const (
	maxPattern  = 4096 // bytes, which bounds the recursion
	maxCaptures = 32
)

type byteSet [4]uint64

func (s *byteSet) has(c byte) bool { return s[c/64]>>(c%64)&1 != 0 }

func (s *byteSet) addRange(first, last byte) {
	for c := int(first); c <= int(last); c++ {
		s[c/64] |= 1 << (c % 64)
	}
}

func (s *byteSet) addSet(other byteSet, complement bool) {
	for i, word := range other {
		if complement {
			word = ^word
		}
		s[i] |= word
	}
}

// classes are the ranges of %a and its kin, as pairs of bytes.
var classes = map[byte]string{
	'a': "azAZ", 'c': "\x00\x1f\x7f\x7f", 'd': "09", 'l': "az", 'p': "!/:@[`{~",
	's': "\t\r  ", 'u': "AZ", 'w': "azAZ09", 'x': "09afAF", 'z': "\x00\x00",
}

func (s *byteSet) addEscape(c byte) {
	ranges, ok := classes[c|0x20]
	if !ok {
		s.addRange(c, c)
		return
	}
	var class byteSet
	for ; ranges != ""; ranges = ranges[2:] {
		class.addRange(ranges[0], ranges[1])
	}
	s.addSet(class, c < 'a')
}

// item is a set with its quantifier (0, *, +, - or ?), or one of ( ) $ and the escapes b, f and 1.
type item struct {
	op      byte
	set     byteSet
	capture int
	pair    string // of %b
}

type capture struct {
	from, to         int
	position, closed bool
}

type matcher struct {
	vm       *VM
	subject  string
	anchored bool
	items    []item
	captures []capture
	from, to int // of the last match
}

// newMatcher is sharedMatcher for a builtin that lets Lua code run while it needs the matcher.
func newMatcher(c call, mayAnchor bool) *matcher {
	m := sharedMatcher(c, mayAnchor)
	m.captures = slices.Clone(m.captures)
	return &m
}

// sharedMatcher takes the subject and the pattern from the first two arguments. The next match of the
// same pattern overwrites its captures.
func sharedMatcher(c call, mayAnchor bool) matcher {
	key := patternKey{c.stringArg(2), mayAnchor}
	m, ok := c.patterns[key]
	if !ok {
		m = compilePattern(c, key.text, mayAnchor)
		if len(c.patterns) < 8 {
			c.patterns[key] = m
		}
	}
	m.subject = c.stringArg(1)
	return m
}

type patternKey struct {
	text      string
	mayAnchor bool
}

func compilePattern(c call, p string, mayAnchor bool) matcher {
	m := matcher{vm: c.VM}
	require := func(ok bool, problem string) {
		if !ok {
			c.raise("malformed pattern (%s)", problem)
		}
	}
	require(len(p) <= maxPattern, "more than 4096 bytes")
	if c.alloc(64 * len(p)); mayAnchor {
		p, m.anchored = strings.CutPrefix(p, "^")
	}
	var open []int
	for p != "" {
		it, size := item{op: p[0]}, 1
		switch {
		case p == "$":
		case p[0] == '(':
			require(len(m.captures) < maxCaptures, "too many captures")
			it.capture, open = len(m.captures), append(open, len(m.captures))
			m.captures = append(m.captures, capture{position: strings.HasPrefix(p, "()")})
		case p[0] == ')':
			require(len(open) > 0, "unexpected ')'")
			it.capture, open = open[len(open)-1], open[:len(open)-1]
			m.captures[it.capture].closed = true
		case strings.HasPrefix(p, "%b"):
			require(len(p) >= 4, "%b needs two characters")
			it.op, it.pair, size = 'b', p[2:4], 4
		case strings.HasPrefix(p, "%f"):
			require(strings.HasPrefix(p, "%f["), "missing '[' after %f")
			it.op, p = 'f', p[2:]
			size = it.set.read(p)
		case len(p) > 1 && p[0] == '%' && p[1]-'0' <= 9:
			it.op, it.capture, size = '1', int(p[1]-'1'), 2
			require(it.capture < len(m.captures) && m.captures[it.capture].closed, "invalid capture index")
		default:
			if it.op, size = 0, it.set.read(p); size > 0 && size < len(p) && strings.IndexByte("*+-?", p[size]) >= 0 {
				it.op, size = p[size], size+1
			}
		}
		require(size > 0, "ends with '%' or is missing ']'")
		m.items, p = append(m.items, it), p[size:]
	}
	require(len(open) == 0, "unfinished capture")
	return m
}

// read reads one character class and returns its length, or 0 if it is incomplete.
func (s *byteSet) read(p string) int {
	switch {
	case p == "%":
		return 0
	case p[0] == '%':
		s.addEscape(p[1])
		return 2
	case p[0] == '.':
		s.addSet(byteSet{}, true)
		return 1
	case p[0] != '[':
		s.addRange(p[0], p[0])
		return 1
	}
	var members byteSet
	for rest, complement := strings.CutPrefix(p[1:], "^"); len(rest) >= 2; {
		switch {
		case rest[0] == '%':
			members.addEscape(rest[1])
			rest = rest[2:]
		case len(rest) > 2 && rest[1] == '-' && rest[2] != ']':
			members.addRange(rest[0], rest[2])
			rest = rest[3:]
		default:
			members.addRange(rest[0], rest[0])
			rest = rest[1:]
		}
		if strings.HasPrefix(rest, "]") {
			s.addSet(members, complement)
			return len(p) - len(rest) + 1
		}
	}
	return 0
}

// search finds the first match from an offset on.
func (m *matcher) search(from int) bool {
	for m.from = from; m.from <= len(m.subject) && (m.from == from || !m.anchored); m.from++ {
		if len(m.items) > 0 && m.items[0].op == 0 && !m.anchored { // skip to a possible first byte
			skipped := m.from
			for m.from < len(m.subject) && !m.items[0].set.has(m.subject[m.from]) {
				m.from++
			}
			m.vm.spend((m.from - skipped) / 8)
		}
		if m.matches(m.items, m.from) {
			return true
		}
	}
	return false
}

// byteAt is 0 outside the subject.
func (m *matcher) byteAt(i int) byte {
	if i < 0 || i >= len(m.subject) {
		return 0
	}
	return m.subject[i]
}

func (m *matcher) matches(items []item, at int) bool {
	if m.vm.spend(1); len(items) == 0 {
		m.to = at
		return true
	}
	it, rest, s := &items[0], items[1:], m.subject[at:]
	fits := func(i int) bool { return i < len(s) && it.set.has(s[i]) }
	switch it.op {
	case '(':
		m.captures[it.capture].from = at
		return m.matches(rest, at)
	case ')':
		m.captures[it.capture].to = at
		return m.matches(rest, at)
	case '$':
		return s == "" && m.matches(rest, at)
	case 'f':
		return !it.set.has(m.byteAt(at-1)) && it.set.has(m.byteAt(at)) && m.matches(rest, at)
	case '1':
		c := m.captures[it.capture]
		return !c.position && strings.HasPrefix(s, m.subject[c.from:c.to]) && m.matches(rest, at+c.to-c.from)
	case 'b':
		n := m.balanced(s, it.pair[0], it.pair[1])
		return n > 0 && m.matches(rest, at+n)
	case 0, '?':
		return fits(0) && m.matches(rest, at+1) || it.op == '?' && m.matches(rest, at)
	case '-':
		for n := 0; !m.matches(rest, at+n); n++ {
			if !fits(n) {
				return false
			}
		}
		return true
	}
	n := 0
	for fits(n) {
		n++
	}
	for m.vm.spend(n / 8); n > 0; n-- {
		if m.matches(rest, at+n) {
			return true
		}
	}
	return it.op == '*' && m.matches(rest, at)
}

// balanced returns the length of the bracketed text at the start of s, or 0.
func (m *matcher) balanced(s string, open, shut byte) int {
	for i, depth := 1, 1; i < len(s) && s[0] == open; i++ {
		if m.vm.spend(1); s[i] == shut {
			depth--
		} else if s[i] == open {
			depth++
		}
		if depth == 0 {
			return i + 1
		}
	}
	return 0
}

func (m *matcher) whole() string { return m.subject[m.from:m.to] }

// values are the captures of the last match, or the whole match if there are none.
func (m *matcher) values() []value { return m.appendValues(nil) }

func (m *matcher) appendValues(all []value) []value {
	for _, c := range m.captures {
		if c.position {
			all = append(all, number(c.from+1))
		} else {
			all = append(all, str(m.subject[c.from:c.to]))
		}
	}
	if len(m.captures) == 0 {
		all = append(all, str(m.whole()))
	}
	return all
}
