package policy

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// Change is a setting that differs between two documents. Old or New is empty if the
// setting is absent. A list has one change for each entry that is added or removed.
type Change struct {
	Key string `json:"key"` // such as policy.otp.rule.subnet.limits
	Old string `json:"old,omitempty"`
	New string `json:"new,omitempty"`
}

// Diff compares two documents by their settings, ignoring comments, layout and order.
func Diff(before, after []byte) ([]Change, error) {
	old, now, all := settings{}, settings{}, settings{}
	for i, into := range []settings{old, now} {
		tree, err := decode([][]byte{before, after}[i])
		if err != nil {
			return nil, err
		}
		into.read(node{v: tree, problems: new(Problems)})
		maps.Copy(all, into)
	}
	changes := []Change{}
	for _, id := range slices.SortedFunc(maps.Keys(all), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		if old[id] != now[id] {
			changes = append(changes, Change{id[0], old[id], now[id]})
		}
	}
	return changes, nil
}

// settings maps a key and, for a list, one of its entries to the value as JSON.
type settings map[[2]string]string

func (s settings) read(root node) {
	for _, list := range root.get("lists").entries() {
		for _, item := range list.items(maxListEntries) {
			s[[2]string{list.path, show(item.v)}] = show(item.v)
		}
	}
	for _, p := range root.get("policy").entries() {
		for key, n := range p.entries() {
			if key != "rule" || len(n.items(MaxRules)) == 0 {
				s.add(n)
				continue
			}
			for _, rule := range n.items(MaxRules) {
				rule.path = childPath(n.path, rule.get("name").text())
				s.add(rule)
				delete(s, [2]string{rule.get("name").path})
			}
		}
	}
}

func (s settings) add(n node) {
	if _, isTable := n.v.(map[string]any); !isTable {
		s[[2]string{n.path}] = show(n.v)
		return
	}
	for _, child := range n.entries() {
		s.add(child)
	}
}

func show(v any) string {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	if enc.SetEscapeHTML(false); enc.Encode(v) != nil {
		return fmt.Sprint(v) // nan or inf
	}
	return string(bytes.TrimSpace(b.Bytes()))
}
