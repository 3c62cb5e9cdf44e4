package policy

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"limitd/algo"
)

// node is a value of the document. Its methods check the type, record any problem and
// return a default, so that one pass finds all errors.
type node struct {
	v        any // nil: absent
	path     string
	problems *Problems
}

func (n node) present() bool { return n.v != nil }

// fail records a problem, unless the value has just had one.
func (n node) fail(format string, args ...any) {
	if ps := *n.problems; len(ps) == 0 || len(ps) <= maxProblems && ps[len(ps)-1].Key != n.path {
		*n.problems = append(ps, Problem{Key: n.path, Message: fmt.Sprintf(format, args...)})
	}
}

// into returns the node with another list for its problems.
func (n node) into(problems *Problems) node { return node{n.v, n.path, problems} }

// unknown reports a name that is not among the known ones.
func (n node) unknown(what, name string, known []string) {
	if len(*n.problems) <= maxProblems {
		n.fail("unknown %s %.64q; %s", what, name, suggest(name, known))
	}
}

func (n node) get(key string) node {
	table, _ := n.v.(map[string]any)
	return node{table[key], childPath(n.path, key), n.problems}
}

// need is get for a required key.
func (n node) need(key, example string) node {
	child := n.get(key)
	if _, isTable := n.v.(map[string]any); isTable && !child.present() {
		child.fail("is required; add %s = %s", key, example)
	}
	return child
}

// entries iterates over a table in the order of its keys.
func (n node) entries() iter.Seq2[string, node] {
	table, ok := n.v.(map[string]any)
	if !ok && n.present() {
		n.fail("must be a table; write { key = value } or a [section]")
	}
	return func(yield func(string, node) bool) {
		for _, key := range slices.Sorted(maps.Keys(table)) {
			if !yield(key, n.get(key)) {
				return
			}
		}
	}
}

// allow reports the keys of a table that are not listed.
func (n node) allow(known keys) {
	for name, child := range n.entries() {
		if slices.Contains(known.names, name) {
			continue
		}
		place := placeOf(name)
		if place == "" {
			child.unknown("key", name, known.names)
		} else {
			child.fail("unknown key %q here; it belongs %s", name, place)
		}
	}
}

// items returns the elements of an array. A single value counts as an array of one.
func (n node) items(most int) (items []node) {
	array, ok := n.v.([]any)
	if !ok && n.present() {
		return []node{n}
	}
	if len(array) > most {
		n.fail("has %d entries; use at most %d", len(array), most)
		array = array[:most]
	}
	for i, v := range array {
		items = append(items, node{v, itemPath(n.path, i), n.problems})
	}
	return items
}

func (n node) text() string {
	s, ok := n.v.(string)
	if !ok && n.present() {
		n.fail(`must be text; put it in "quotes"`)
	}
	return s
}

// ValidName reports whether s can name a policy, rule, budget, list, signal or attribute.
func ValidName(s string) bool {
	return len(s) <= MaxName && strings.Trim(s, ".") != "" && !strings.ContainsFunc(s, func(c rune) bool {
		return !('a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.ContainsRune("_-.:", c))
	})
}

// NameRule describes [ValidName] for error messages.
const NameRule = "use 1 to 64 letters, digits, _, -, . and :"

func (n node) checkName(s string) string {
	if n.present() && !ValidName(s) {
		n.fail("%.64q is not a valid name; %s", s, NameRule)
		return "?"
	}
	return s
}

func (n node) name() string { return n.checkName(n.text()) }

// choice returns the index of the value among names. The default is the first.
func (n node) choice(names []string) uint8 {
	i := slices.Index(names, n.text())
	if i < 0 && n.present() {
		n.unknown("value", n.text(), names)
	}
	return uint8(max(i, 0))
}

func (n node) boolean() bool {
	b, ok := n.v.(bool)
	if !ok && n.present() {
		n.fail("must be true or false, without quotes")
	}
	return b
}

func (n node) integer(def, least int64) int64 {
	if i, ok := n.v.(int64); ok && i >= least {
		return i
	}
	if n.present() {
		n.fail("must be a whole number, %d or more, without quotes", least)
	}
	return def
}

// fraction returns a number in millionths.
func (n node) fraction(def, least, most float64) int64 {
	x, ok := n.v.(float64)
	if i, whole := n.v.(int64); whole {
		x, ok = float64(i), true
	}
	if ok && x >= least && x <= most {
		return millionths(x)
	}
	if n.present() {
		n.fail("must be a number from %g to %g, without quotes", least, most)
	}
	return millionths(def)
}

// duration returns nanoseconds.
func (n node) duration(def, most int64) int64 {
	if !n.present() {
		return def
	}
	d, err := algo.ParseDuration(fmt.Sprint(n.v), most)
	if err != nil {
		n.fail("%v", err)
		return def
	}
	return d
}
