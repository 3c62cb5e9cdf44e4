package service

import (
	"bytes"

	"github.com/pelletier/go-toml/v2/unstable"
)

// Lines is a range of a text's lines. They count from 0, and To is not part of it.
type Lines struct {
	From int `json:"from"`
	To   int `json:"to"`
}

// Sections returns the lines of each policy in a valid document, so that an editor can replace one
// policy and leave every other byte alone. Comments belong to what follows them.
// It leaves out a policy that has keys outside its own tables, such as policy.api.refunds = true.
func Sections(document []byte) map[string][]Lines {
	c := sectioner{text: bytes.TrimPrefix(document, []byte("\uFEFF")), sections: map[string][]Lines{}, comments: -1}
	loose := map[string]bool{}
	var table []string
	parser := unstable.Parser{KeepComments: true}
	for parser.Reset(c.text); parser.NextExpression(); {
		switch n := parser.Expression(); n.Kind {
		case unstable.Comment:
			if c.comments < 0 {
				c.comments = c.lineAt(int(n.Raw.Offset))
			}
		case unstable.KeyValue:
			if len(table) < 2 {
				path, _ := keyPath(table, n)
				loose[policyOf(path)] = true
			}
			c.comments = -1
		default:
			var offset int
			table, offset = keyPath(nil, n)
			c.header(policyOf(table), offset)
		}
	}
	c.end(c.lineAt(len(c.text)) + 1)
	for name := range loose {
		delete(c.sections, name)
	}
	return c.sections
}

type sectioner struct {
	text         []byte
	offset, line int // the latest position whose line is known
	sections     map[string][]Lines

	policy   string // of the latest header
	from     int    // where its section began
	comments int    // the line of the first comment since the latest statement, or -1
}

// lineAt takes offsets in ascending order.
func (c *sectioner) lineAt(offset int) int {
	c.line += bytes.Count(c.text[c.offset:offset], []byte("\n"))
	c.offset = offset
	return c.line
}

func (c *sectioner) header(policy string, offset int) {
	from := c.lineAt(offset)
	if c.comments >= 0 {
		from = c.comments
	}
	if policy != c.policy {
		c.end(from)
		c.policy, c.from = policy, from
	}
	c.comments = -1
}

func (c *sectioner) end(to int) {
	if c.policy != "" {
		c.sections[c.policy] = append(c.sections[c.policy], Lines{From: c.from, To: to})
	}
}

// keyPath returns the keys of a node after those of its table, and the offset of the last.
func keyPath(table []string, n *unstable.Node) (path []string, offset int) {
	path = append(path, table...)
	for it := n.Key(); it.Next(); {
		path, offset = append(path, string(it.Node().Data)), int(it.Node().Raw.Offset)
	}
	return path, offset
}

func policyOf(path []string) string {
	if len(path) < 2 || path[0] != "policy" {
		return ""
	}
	return path[1]
}
