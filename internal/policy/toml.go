package policy

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"
)

// toml.Unmarshal compares each key with all earlier ones, which takes quadratic time. This
// file builds the same tree from the library's parser. FuzzReadTOML compares the two.

// table is a table that later lines may add to.
type table struct {
	values   map[string]any
	children map[string]*table // of an array of tables, the last element; no inline tables
	origin   origin
}

// origin is how a table was defined, which decides how it may be extended.
type origin uint8

const (
	implied origin = iota // by a longer header
	byHeader
	byArrayHeader
	byDottedKey
)

func newTable(o origin) *table { return &table{values: map[string]any{}, origin: o} }

type tomlReader struct {
	offset int // of the latest key
}

// readTOML returns the tree of a document, or an error and its offset.
func readTOML(text []byte) (tree map[string]any, offset int, err error) {
	var r tomlReader
	var parser unstable.Parser
	parser.Reset(text)
	root := newTable(byHeader)
	for current := root; err == nil && parser.NextExpression(); {
		switch n := parser.Expression(); n.Kind {
		case unstable.KeyValue:
			err = r.assign(current, n)
		default:
			current, err = r.header(root, n)
		}
	}
	if syntax, ok := errors.AsType[*unstable.ParserError](parser.Error()); ok {
		return nil, min(len(text), cap(text)-cap(syntax.Highlight)), syntax
	}
	return root.values, r.offset, errors.Join(err, parser.Error())
}

// parent follows a dotted key to the table of its last part, and returns that part.
func (r *tomlReader) parent(t *table, n *unstable.Node, o origin) (_ *table, key string, err error) {
	for it := n.Key(); it.Next(); {
		key, r.offset = string(it.Node().Data), int(it.Node().Raw.Offset)
		if it.IsLast() {
			break
		}
		if t.values[key] == nil {
			t.values[key] = t.open(key, o).values
		}
		t = t.children[key]
		if t == nil || o == byDottedKey && t.origin != byDottedKey {
			return nil, "", redefined(key)
		}
	}
	return t, key, nil
}

func redefined(key string) error { return fmt.Errorf("key %s is already defined", key) }

func (t *table) open(key string, o origin) *table {
	if t.children == nil {
		t.children = map[string]*table{}
	}
	t.children[key] = newTable(o)
	return t.children[key]
}

// header returns the table that [a.b] or [[a.b]] begins.
func (r *tomlReader) header(root *table, n *unstable.Node) (*table, error) {
	t, key, err := r.parent(root, n, implied)
	if err != nil {
		return nil, err
	}
	switch old, array := t.children[key], n.Kind == unstable.ArrayTable; {
	case array && (t.values[key] == nil || old != nil && old.origin == byArrayHeader):
		elements, _ := t.values[key].([]any)
		t.values[key] = append(elements, t.open(key, byArrayHeader).values)
	case !array && t.values[key] == nil:
		t.values[key] = t.open(key, byHeader).values
	case !array && old != nil && old.origin == implied:
		old.origin = byHeader
	default:
		return nil, redefined(key)
	}
	return t.children[key], nil
}

func (r *tomlReader) assign(t *table, n *unstable.Node) error {
	t, key, err := r.parent(t, n, byDottedKey)
	if err != nil {
		return err
	}
	if t.values[key] != nil {
		return redefined(key)
	}
	t.values[key], err = r.value(n.Value())
	return err
}

func (r *tomlReader) value(n *unstable.Node) (any, error) {
	switch n.Kind {
	case unstable.String:
		return string(n.Data), nil
	case unstable.Array:
		elements := []any{}
		for it := n.Children(); it.Next(); {
			v, err := r.value(it.Node())
			if err != nil {
				return nil, err
			}
			elements = append(elements, v)
		}
		return elements, nil
	case unstable.InlineTable:
		t := newTable(byHeader)
		for it := n.Children(); it.Next(); {
			if err := r.assign(t, it.Node()); err != nil {
				return nil, err
			}
		}
		return t.values, nil
	}
	var scalar struct{ V any }
	err := toml.Unmarshal(slices.Concat([]byte("V="), n.Data), &scalar)
	return scalar.V, err
}
