package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// The defaults of a node that no file lists.
const (
	defaultRESP = "127.0.0.1:6380"
	defaultPeer = "127.0.0.1:7380"
	defaultData = "limitd-data"
)

// Source is where a node's settings come from: flags over variables over the file.
// Empty values count as unset.
type Source struct {
	File   string            // may be empty
	Node   string            // this node's ID; required if the file lists nodes
	Flags  map[string]string // by flag name
	Getenv func(string) string
	KeptID func(dataDir string) string // the node that a data directory belongs to, or ""; may be nil
}

// Resolved is the validated configuration of one node.
type Resolved struct {
	Config Config
	Self   Node
	Listed bool // the file lists Self; otherwise its ID is kept in the data directory

	Named []string // the variables that the file names; also set beside an error
}

// Load reads the file and the passwords that it refers to. It writes nothing.
func (s Source) Load() (Resolved, error) {
	c, lines := Default(), map[string]int{}
	if s.File != "" {
		doc, err := readFile(s.File)
		if err == nil {
			c, lines, err = decode(s.File, doc)
		}
		if err != nil {
			return Resolved{}, err
		}
	}
	r, err := s.resolve(c, lines)
	r.Named = c.namedVariables()
	return r, err
}

// resolve applies the variables and flags to the file's settings, and validates the result.
func (s Source) resolve(c Config, lines map[string]int) (Resolved, error) {
	listed := len(c.Nodes) > 0
	self, err := s.selectNode(&c)
	if err != nil {
		return Resolved{}, err
	}
	file := c.Nodes[self]
	origins, es := s.override(&c, &c.Nodes[self])
	if len(c.Peers.Discover) > 0 && !listed {
		if err := c.Nodes[self].advertiseMachine(c.Peers, origins); err != nil {
			es.add(cmp.Or(origins["peers.discover"], "peers.discover"), "%v", err)
		}
	}
	if err := s.placeNode(&c, &c.Nodes[self], file, listed, origins); err != nil {
		es.add(cmp.Or(origins["peers.members"], "peers.members"), "%v", err)
	}
	if len(es) > 0 {
		return Resolved{}, es
	}
	if !errors.As(c.Validate(), &es) {
		c.readPasswords(s.Getenv, &es)
		c.readWebhookSecrets(s.Getenv, &es)
	}
	if len(es) > 0 {
		s.locate(es, lines, origins, self, listed)
		return Resolved{}, es
	}
	return Resolved{Config: c, Self: c.Nodes[self], Listed: listed}, nil
}

// OverridePeers applies the variables and then the flags to p, as Load does.
func (s Source) OverridePeers(p Peers) (Peers, error) {
	c := Config{Peers: p}
	if _, es := s.override(&c, &Node{}); len(es) > 0 {
		return p, es
	}
	return c.Peers, nil
}

// selectNode returns the index of this node, and adds it if no nodes are listed.
func (s Source) selectNode(c *Config) (int, error) {
	if len(c.Nodes) == 0 {
		c.Nodes = []Node{{ID: cmp.Or(s.Node, "n-000000"), RESP: defaultRESP, Peer: defaultPeer, Data: defaultData}}
		return 0, nil
	}
	var ids []string
	for _, n := range c.Nodes {
		ids = append(ids, n.ID)
	}
	if s.Node == "" {
		return 0, fmt.Errorf("--node is missing: choose a node from %s (%s)", s.File, strings.Join(ids, ", "))
	}
	if i := slices.Index(ids, s.Node); i >= 0 {
		return i, nil
	}
	return 0, fmt.Errorf("--node %s is not in %s, which lists %s", s.Node, s.File, strings.Join(ids, ", "))
}

// override applies the variables and then the flags. It returns which one set each key.
func (s Source) override(c *Config, self *Node) (origins map[string]string, es KeyErrors) {
	type value struct{ origin, text string }
	env, flags := map[string]value{}, map[string]value{}
	for _, row := range Settings() {
		if text := s.Flags[row.Flag]; text != "" {
			flags[row.Key] = value{"--" + row.Flag, text}
			continue
		}
		for _, name := range row.Variables() {
			if text := s.Getenv(name); text != "" {
				env[row.Key] = value{name, text}
			}
		}
	}
	origins, field := map[string]string{}, fields(c, self)
	for _, layer := range []map[string]value{env, flags} {
		// These keys are one setting: an overridden password must stop working.
		if layer["requirepass"].text+layer["requirepass_file"].text+layer["passwords_file"].text != "" {
			c.RequirePass, c.RequirePassFile, c.PasswordsFile = "", "", ""
		}
		for _, key := range slices.Sorted(maps.Keys(layer)) {
			origins[key] = layer[key].origin
			if err := setField(field[key], layer[key].text); err != nil {
				es.add(origins[key], "%v", err)
			}
		}
	}
	s.applySecrets(c, origins, &es)
	return origins, es
}

var keyName = regexp.MustCompile(` (?:node\[\d+\]|tls)\.[a-z_]+`)

// locate makes each error name the flag, variable or line that needs to change.
func (s Source) locate(es KeyErrors, lines map[string]int, origins map[string]string, self int, listed bool) {
	for _, row := range append([]Setting{{Key: "node.id", Flag: "node"}}, Flags...) {
		if origins[row.Key] == "" && (s.File == "" || !listed && strings.HasPrefix(row.Key, "node.")) {
			origins[row.Key] = "--" + row.Flag
		}
	}
	name := func(key string) string {
		return cmp.Or(origins[strings.Replace(key, fmt.Sprintf("node[%d]", self), "node", 1)], key)
	}
	for _, e := range es {
		if name(e.Key) == e.Key {
			e.Where = where(s.File, lines, e.Key)
		}
		e.Key = name(e.Key)
		e.Msg = keyName.ReplaceAllStringFunc(e.Msg, func(m string) string { return " " + name(m[1:]) })
		if open, _, found := strings.Cut(e.Msg, ": add the line"); found && s.File == "" {
			e.Msg = open + ": pass --requirepass-file, or use a loopback address such as 127.0.0.1"
		}
	}
}
