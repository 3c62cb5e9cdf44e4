package policy

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
	"unicode"

	"github.com/agnivade/levenshtein"
	"github.com/pelletier/go-toml/v2/unstable"
)

// Problem is one error in a document.
type Problem struct {
	File    string `json:"file,omitempty"` // set by Join
	Line    int    `json:"line"`
	Key     string `json:"key,omitempty"` // such as policy.otp.rule[0].limits
	Message string `json:"message"`       // what is wrong and how to correct it
}

// Text is the problem without its line.
func (p Problem) Text() string { return strings.TrimPrefix(p.Key+": "+p.Message, ": ") }

// Problems is the error of [Parse], in the order of the lines.
type Problems []Problem

// maxProblems bounds the errors that are reported at once.
const maxProblems = 100

func (ps Problems) Error() string {
	lines := make([]string, len(ps))
	for i, p := range ps {
		lines[i] = fmt.Sprintf("line %d: %s", p.Line, p.Text())
	}
	return "invalid policy document: " + strings.Join(lines, " | ")
}

// closest returns the name that wrong could be a misspelling of, or "".
func closest(wrong string, names []string) string {
	best, least := "", 1+len(wrong)/4
	for i := 0; i < len(names) && len(wrong) <= MaxName; i++ {
		if d := levenshtein.ComputeDistance(strings.ToLower(wrong), names[i]); d <= least && d < len(wrong) {
			best, least = names[i], d-1
		}
	}
	return best
}

// suggest proposes the closest of the names, or lists some of them.
func suggest(wrong string, names []string) string {
	switch best := closest(wrong, names); {
	case best != "":
		return fmt.Sprintf("did you mean %q?", best)
	case len(names) == 0:
		return "none is defined"
	}
	return "use one of " + strings.Join(names[:min(len(names), 24)], ", ")
}

// decode reads the TOML syntax.
func decode(text []byte) (tree map[string]any, err error) {
	switch {
	case len(text) > MaxDocument:
		return nil, Problems{{Line: 1, Message: fmt.Sprintf("the document is larger than %d bytes; keep per-customer limits in overrides", MaxDocument)}}
	case bytes.HasPrefix(text, []byte("\xff\xfe")), bytes.HasPrefix(text, []byte("\xfe\xff")):
		return nil, Problems{{Line: 1, Message: "the document is UTF-16; save it as UTF-8"}}
	}
	text = withoutBOM(text)
	tree, offset, err := readTOML(text)
	if err == nil {
		return tree, nil
	}
	cause := strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, strings.TrimPrefix(err.Error(), "toml: "))
	p := Problem{Line: 1, Message: fmt.Sprintf(`invalid TOML (%.200s); put text in straight "quotes", close each bracket and write each key once`, cause)}
	p.Line += bytes.Count(text[:offset], []byte("\n"))
	if lines := bytes.SplitN(text, []byte("\n"), p.Line+1); bytes.ContainsRune(lines[p.Line-1], '\u00a0') {
		p.Message += "; this line has a no-break space, which must be a plain one"
	}
	return nil, Problems{p}
}

func withoutBOM(text []byte) []byte { return bytes.TrimPrefix(text, []byte("\ufeff")) }

// childPath and itemPath name a place in the document.
func childPath(path, key string) string {
	if !ValidName(key) || strings.Contains(key, ".") {
		key = fmt.Sprintf("%.64q", key)
	}
	return strings.TrimPrefix(path+"."+key, ".")
}

func itemPath(path string, i int) string { return path + "[" + strconv.Itoa(i) + "]" }

// locate sets the line of each problem: that of its key, or of the closest enclosing one.
func (ps Problems) locate(text []byte) Problems {
	if ps == nil {
		return nil
	}
	l := locator{offsets: map[string]int{}, tables: map[string]int{}}
	var parser unstable.Parser
	parser.Reset(text)
	for table := ""; parser.NextExpression(); {
		if n := parser.Expression(); n.Kind == unstable.KeyValue {
			l.value(l.key(table, n), n.Value())
		} else {
			table = l.key("", n)
		}
	}
	var newlines []int
	for i, c := range text {
		if c == '\n' {
			newlines = append(newlines, i)
		}
	}
	for i := range ps {
		key := ps[i].Key
		for key != "" && l.offsets[key] == 0 {
			key = key[:max(0, strings.LastIndexAny(key, ".["))]
		}
		ps[i].Line = 1 + sort.SearchInts(newlines, l.offsets[key])
	}
	slices.SortStableFunc(ps, func(a, b Problem) int { return cmp.Compare(a.Line, b.Line) })
	if len(ps) > maxProblems {
		ps = append(ps[:maxProblems], Problem{Line: ps[maxProblems].Line, Message: "there are more errors; correct these first"})
	}
	return ps
}

// locator finds where each key and array element first appears.
type locator struct {
	offsets map[string]int
	tables  map[string]int // elements so far of each array of tables
}

// maxPath is longer than the path of any valid key.
const maxPath = 512

func (l *locator) note(path string, n *unstable.Node) {
	l.offsets[path] = cmp.Or(l.offsets[path], int(n.Raw.Offset))
}

func (l *locator) key(path string, n *unstable.Node) string {
	for it := n.Key(); it.Next() && len(path) < maxPath; {
		path = childPath(path, string(it.Node().Data))
		l.note(path, it.Node())
		if it.IsLast() && n.Kind == unstable.ArrayTable {
			l.tables[path]++
		}
		if count := l.tables[path]; count > 0 {
			path = itemPath(path, count-1)
			l.note(path, it.Node())
		}
	}
	return path
}

func (l *locator) value(path string, n *unstable.Node) {
	l.note(path, n)
	it := n.Children()
	for i := 0; it.Next() && len(path) < maxPath; i++ {
		if child := it.Node(); child.Kind == unstable.KeyValue {
			l.value(l.key(path, child), child.Value())
		} else {
			l.value(itemPath(path, i), child)
		}
	}
}
