package config

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"limitd/internal/base/osutil"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"
)

// Load reads and checks a configuration file. What is wrong comes back as
// a KeyErrors that names each key with its line. The cluster secret and the default
// user's passwords may come from variables.
func Load(file string) (Config, error) {
	doc, err := readFile(file)
	if err != nil {
		return Config{}, err
	}
	return parse(file, doc, onlySecrets(os.Getenv))
}

func readFile(file string) ([]byte, error) {
	doc, err := osutil.ReadLimited(file, 64<<20)
	if err != nil {
		return nil, fmt.Errorf("cannot read configuration %s: %w", file, err)
	}
	return doc, nil
}

// decode reads a document without validating it, and returns the line of each key.
func decode(file string, doc []byte) (Config, map[string]int, error) {
	doc = bytes.TrimPrefix(doc, []byte("\ufeff")) // Windows editors write a byte order mark
	c := Default()
	dec := toml.NewDecoder(bytes.NewReader(doc))
	dec.DisallowUnknownFields()
	lines := keyLines(doc)
	if err := dec.Decode(&c); err != nil {
		return Config{}, nil, decodeErrors(file, doc, lines, err)
	}
	if len(lines) == 0 { // as after a template that failed to render
		c.warnings = append(c.warnings, "the configuration file "+file+" is empty, so it sets no nodes and no password")
	}
	for i := range c.Nodes {
		if c.Nodes[i].Data == "" {
			c.Nodes[i].Data = filepath.Join("limitd-data", c.Nodes[i].ID)
		}
	}
	return c, lines, nil
}

// Parse is [Load] for a document in memory, without variables. file names it in errors.
func Parse(file string, doc []byte) (Config, error) {
	return parse(file, doc, func(string) string { return "" })
}

func parse(file string, doc []byte, getenv func(string) string) (Config, error) {
	c, lines, err := decode(file, doc)
	if err != nil {
		return Config{}, err
	}
	_, es := Source{Getenv: getenv}.override(&c, &Node{})
	if len(es) > 0 || errors.As(c.Validate(), &es) {
		for _, e := range es {
			e.Where = where(file, lines, e.Key)
		}
		return Config{}, es
	}
	return c, nil
}

// decodeErrors turns the decoder's errors into ours.
func decodeErrors(file string, doc []byte, lines map[string]int, err error) error {
	if es := typeErrors(doc); len(es) > 0 {
		for _, e := range es {
			e.Where = where(file, lines, e.Key)
		}
		return es
	}
	var unknown *toml.StrictMissingError
	if errors.As(err, &unknown) {
		var es KeyErrors
		for i := range unknown.Errors {
			e := &unknown.Errors[i]
			line, _ := e.Position()
			key := strings.Join(e.Key(), ".")
			es = append(es, &KeyError{Key: key, Where: fmt.Sprintf("%s:%d", file, line), Msg: unknownKey(key)})
		}
		return es
	}
	var bad *toml.DecodeError
	if errors.As(err, &bad) {
		line, column := bad.Position()
		msg := decodeMessage(doc, bad)
		for key, l := range lines {
			if l == line {
				return KeyErrors{{Key: key, Where: fmt.Sprintf("%s:%d", file, line), Msg: msg}}
			}
		}
		return fmt.Errorf("%s:%d:%d: %s", file, line, column, msg)
	}
	return fmt.Errorf("%s: %w", file, err)
}

// decodeMessage names the cause where the decoder speaks of single bytes.
func decodeMessage(doc []byte, bad *toml.DecodeError) string {
	if bytes.HasPrefix(doc, []byte("\xff\xfe")) || bytes.HasPrefix(doc, []byte("\xfe\xff")) {
		return "the file is UTF-16; save it as UTF-8"
	}
	msg := strings.TrimPrefix(bad.Error(), "toml: ")
	line, column := bad.Position()
	if rows := bytes.Split(doc, []byte("\n")); line >= 1 && line <= len(rows) && column >= 1 && column <= len(rows[line-1]) {
		if c, size := utf8.DecodeRune(rows[line-1][column-1:]); size > 1 {
			return fmt.Sprintf("unexpected character %#U; use plain spaces and straight quotes", c)
		}
	}
	switch {
	case strings.Contains(msg, "at start of value"):
		return `invalid value: write a number, true, false, or a "quoted string"`
	case strings.Contains(msg, "exists as an array of tables"):
		return "this table repeats: write its name in double brackets, as in [[node]]"
	case strings.Contains(msg, "too large to fit"):
		return "the number is too large"
	}
	return msg
}

// unknownKey explains a key that is unknown or misplaced.
func unknownKey(key string) string {
	for _, top := range []string{"requirepass", "requirepass_file", "passwords_file"} {
		if strings.HasSuffix(key, "."+top) {
			return "unknown key: move " + top + " to the top of the file, above all tables"
		}
	}
	return "unknown key: see docs/configuration.md"
}

// where is the line of a key, or of the closest thing above it that was written.
func where(file string, lines map[string]int, key string) string {
	for key != "" {
		if line, ok := lines[key]; ok {
			return fmt.Sprintf("%s:%d", file, line)
		}
		first := 0 // a table may appear only through its elements or dotted keys
		for k, line := range lines {
			if (strings.HasPrefix(k, key+".") || strings.HasPrefix(k, key+"[")) && (first == 0 || line < first) {
				first = line
			}
		}
		if first > 0 {
			return fmt.Sprintf("%s:%d", file, first)
		}
		key = key[:max(strings.LastIndexAny(key, ".["), 0)]
	}
	return file
}

// keyLines maps each key of a document to its line; tables of an array carry
// their index: node[0].id. It reads as far as the document can be parsed.
func keyLines(doc []byte) map[string]int {
	lines, tables := map[string]int{}, map[string]int{}
	var p unstable.Parser
	p.Reset(doc)
	prefix := ""
	for p.NextExpression() {
		n := p.Expression()
		switch n.Kind {
		case unstable.Table, unstable.ArrayTable:
			name, line := keyOf(&p, n)
			if n.Kind == unstable.ArrayTable {
				index := tables[name]
				tables[name]++
				name = fmt.Sprintf("%s[%d]", name, index)
			}
			lines[name], prefix = line, name+"."
		case unstable.KeyValue:
			name, line := keyOf(&p, n)
			lines[prefix+name] = line
		}
	}
	return lines
}

func keyOf(p *unstable.Parser, n *unstable.Node) (name string, line int) {
	var parts []string
	for it := n.Key(); it.Next(); {
		if line == 0 {
			line = p.Shape(it.Node().Raw).Start.Line
		}
		parts = append(parts, string(it.Node().Data))
	}
	return strings.Join(parts, "."), line
}
