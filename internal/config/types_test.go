package config

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

func wantError(t *testing.T, doc, want string) {
	t.Helper()
	if _, err := Parse("f.toml", []byte(doc)); err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("%q: got %v, want %s", doc, err, want)
	}
}

func TestEveryKeyRejectsEveryWrongType(t *testing.T) {
	values := []string{`"x"`, "7", "1.5", "true", "2026-01-02", "03:04:05", "2026-01-02T03:04:05", "2026-01-02T03:04:05Z", "[]", "{a=1}"}
	types := map[string]struct{ want, accepts string }{
		"string":          {"a string", `"x"`},
		"int":             {"a whole number", "7"},
		"bool":            {"true or false", "true"},
		"[]string":        {"an array of strings", "[]"},
		"config.Duration": {"a duration", `"x" 7`},
		"config.Size":     {"a size", `"x" 7`},
		"config.Memory":   {"a size or percentage", `"x" 7`},
		"config.Count":    {`a whole number or "off"`, `"x" 7`},
	}
	var walk func(header, prefix string, table reflect.Type)
	walk = func(header, prefix string, table reflect.Type) {
		for _, f := range reflect.VisibleFields(table) {
			if !f.IsExported() {
				continue
			}
			key := f.Tag.Get("toml")
			c, leaf := types[f.Type.String()]
			if !leaf && f.Type.Kind() == reflect.Slice {
				c.want, c.accepts = "an array of tables", "[]"
				walk("[["+key+"]]", key+"[0].", f.Type.Elem())
			} else if !leaf {
				c.want, c.accepts = "a table", "{a=1}"
				walk("["+key+"]", key+".", f.Type)
			}
			for _, v := range values {
				if !slices.Contains(strings.Fields(c.accepts), v) {
					wantError(t, header+"\n"+key+" = "+v, "f.toml:2: "+prefix+key+": expected "+c.want)
				}
			}
		}
	}
	walk("", "", reflect.TypeFor[Config]())
}

func TestWrongTypesInOtherNotations(t *testing.T) {
	for doc, want := range map[string]string{
		"\n[[raft]]":                "raft: expected a table",
		"\n[raft.lease]":            "raft.lease: expected a duration",
		"\nraft.lease.x = 1":        "raft.lease: expected a duration",
		"\npeers = {insecure = 1}":  "peers.insecure: expected true or false",
		"\nnode = [{id = 1}]":       "node[0].id: expected a string",
		"\nnode = [1]":              "node[0]: expected a table",
		"[[user]]\nkeys = ['a', 1]": "user[0].keys[1]: expected a string",
		"[Peers]\nInsecure = 1":     "Peers.Insecure: expected true or false",
	} {
		wantError(t, doc, "f.toml:2: "+want)
	}
}
