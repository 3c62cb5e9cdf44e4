package policy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/pelletier/go-toml/v2/unstable"
)

// TOML files cannot simply be concatenated: two of them may have [lists], and a key at the top
// of one would fall under the last header of another. So each file is cut into its statements,
// which are written out again by policy and list, with their comments.

// File is a named part of a document.
type File struct {
	Name string
	Text []byte
}

// Join combines files into one document and compiles it. Their policies and lists replace those
// of the same name in base, which may be empty. The error is a [Problems]. Errors and warnings
// name a file and a line in it.
//
// Merged files are stored as one sorted document. Comments are kept, except those after a file's
// last setting.
func Join(base File, files []File) ([]byte, *Document, error) {
	var all []statement
	var problems Problems
	defined := map[owner]statement{}
	for _, f := range files {
		statements, invalid := cut(f)
		if invalid == nil && statements == nil {
			invalid = Problems{{File: f.Name, Line: 1, Message: "the file has no policy or list; add one, or leave the file out"}}
		}
		problems = slices.Concat(problems, invalid, define(defined, statements))
		all = append(all, statements...)
	}
	kept, invalid := cut(base)
	if problems = append(problems, invalid...); len(problems) > 0 {
		return nil, nil, problems[:min(len(problems), maxProblems)]
	}
	kept = slices.DeleteFunc(kept, func(s statement) bool { return defined[s.owner].text != nil })

	text, places := assemble(append(all, kept...))
	doc, err := Parse(text)
	if problems, ok := errors.AsType[Problems](err); ok {
		return nil, nil, relocate(problems, places)
	}
	doc.Warnings = relocate(doc.Warnings, places)
	return text, doc, nil
}

// owner is the first two keys of a path, such as "policy" and "otp".
type owner [2]string

// emptyPolicy owns a bare [policy], which says that a document without policies is intended.
var emptyPolicy = owner{"policy"}

// statement is a header, or a key with its value.
type statement struct {
	owner
	place
	comments []byte // the lines before it
	text     []byte
	header   bool
	loose    bool // it is under no header of its owner, and text has its whole path
}

type place struct {
	file string
	line int
}

// define records where a file's policies and lists begin, and reports those that another file has.
func define(defined map[owner]statement, statements []statement) (problems Problems) {
	seen := map[owner]bool{}
	for _, s := range statements {
		if seen[s.owner] || s.owner[1] == "" {
			continue
		}
		seen[s.owner] = true
		if first, twice := defined[s.owner]; twice {
			message := fmt.Sprintf("is already defined at %s:%d; keep each policy and list in one file", first.file, first.line)
			problems = append(problems, Problem{File: s.file, Line: s.line, Key: childPath(childPath("", s.owner[0]), s.owner[1]), Message: message})
			continue
		}
		defined[s.owner] = s
	}
	return problems
}

// cutter collects the statements of a file.
type cutter struct {
	place      // of offset
	text       []byte
	offset     int
	table      []string // the latest header
	comments   []byte   // since the latest statement
	statements []statement
}

func cut(f File) ([]statement, Problems) {
	if _, err := decode(f.Text); err != nil {
		problems, _ := errors.AsType[Problems](err)
		problems[0].File = f.Name
		return nil, problems
	}
	c := cutter{place: place{f.Name, 1}, text: withoutBOM(f.Text)}
	parser := unstable.Parser{KeepComments: true}
	for parser.Reset(c.text); parser.NextExpression(); {
		switch n := parser.Expression(); n.Kind {
		case unstable.Comment:
			c.comments = append(append(c.comments, bytes.TrimSpace(n.Data)...), '\n')
		case unstable.KeyValue:
			c.assignment(c.table, n, true)
		default:
			c.header(n)
		}
	}
	return c.statements, nil
}

// pathOf returns the keys of a node after those of its table, and the offset of the first.
func pathOf(table []string, n *unstable.Node) (path []string, start int) {
	path = slices.Clone(table)
	for it := n.Key(); it.Next(); {
		if len(path) == len(table) {
			start = int(it.Node().Raw.Offset)
		}
		path = append(path, string(it.Node().Data))
	}
	return path, start
}

// isCollection reports whether path is one of the two tables that all files share.
func isCollection(path []string) bool {
	return len(path) == 1 && (path[0] == "policy" || path[0] == "lists")
}

func (c *cutter) header(n *unstable.Node) {
	path, start := pathOf(nil, n)
	if c.table = path; isCollection(path) && n.Kind == unstable.Table {
		c.collection(path, start)
		return
	}
	start = bytes.LastIndexByte(c.text[:start], '\n') + 1
	c.add(path, start, statement{text: bytes.TrimSpace(c.text[start:c.endOfLine(start)]), header: true})
}

// collection drops the header of a shared table, and keeps its comments for the first entry.
func (c *cutter) collection(path []string, start int) {
	if path[0] == "policy" {
		comments := c.comments
		c.add(path, start, statement{})
		c.comments = comments
	}
}

// assignment adds a key and its value. One in an inline table does not have its lines to itself.
func (c *cutter) assignment(table []string, n *unstable.Node, ownLines bool) {
	path, start := pathOf(table, n)
	if isCollection(path) && n.Value().Kind == unstable.InlineTable {
		c.collection(path, start)
		for it := n.Value().Children(); it.Next(); {
			if it.Node().Kind == unstable.KeyValue {
				c.assignment(path, it.Node(), false)
			}
		}
		return
	}
	end := int(n.Raw.Offset + n.Raw.Length)
	if ownLines {
		end = c.endOfLine(end)
	}
	s := statement{text: bytes.TrimSpace(c.text[start:end]), loose: len(table) == 0 || isCollection(table)}
	if isCollection(table) {
		s.text = slices.Concat([]byte(table[0]+"."), s.text)
	}
	if !s.loose {
		path = table
	}
	c.add(path, start, s)
}

func (c *cutter) endOfLine(from int) int {
	line, _, _ := bytes.Cut(c.text[from:], []byte("\n"))
	return from + len(line)
}

func (c *cutter) add(path []string, start int, s statement) {
	c.line, c.offset = c.line+bytes.Count(c.text[c.offset:start], []byte("\n")), start
	copy(s.owner[:], path)
	s.place, s.comments, c.comments = c.place, c.comments, nil
	c.statements = append(c.statements, s)
}

// assemble writes the statements in an order that does not depend on their files, so that
// repeating a merge gives the same text. It returns where each line came from.
func assemble(statements []statement) (text []byte, places []place) {
	isMarker := func(s statement) bool { return s.owner == emptyPolicy && s.text == nil }
	if i := slices.IndexFunc(statements, isMarker); i >= 0 {
		marker := statement{owner: emptyPolicy, place: statements[i].place, text: []byte("[policy]"), header: true}
		statements = slices.DeleteFunc(statements, isMarker)
		if !slices.ContainsFunc(statements, func(s statement) bool { return s.owner[0] == "policy" }) {
			statements = append(statements, marker)
		}
	}
	rank := map[bool]int{true: 0, false: 1} // loose keys must come before any header
	slices.SortStableFunc(statements, func(a, b statement) int {
		return cmp.Or(rank[a.loose]-rank[b.loose], slices.Compare(a.owner[:], b.owner[:]))
	})
	for _, s := range statements {
		if s.header && text != nil {
			text, places = append(text, '\n'), append(places, s.place)
		}
		text = append(append(append(text, s.comments...), s.text...), '\n')
		for range bytes.Count(s.comments, []byte("\n")) {
			places = append(places, s.place)
		}
		for i := range 1 + bytes.Count(s.text, []byte("\n")) {
			places = append(places, place{s.file, s.line + i})
		}
	}
	return text, places
}

// relocate moves problems from the lines of the joined text to those of the files.
func relocate(problems Problems, places []place) Problems {
	for i, p := range problems {
		at := places[min(p.Line, len(places))-1]
		problems[i].File, problems[i].Line = at.file, at.line
	}
	return problems
}
