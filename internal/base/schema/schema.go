// Package schema builds JSON Schemas (draft 7), with which editors complete and check TOML files.
package schema

import "maps"

// Schema describes a value.
type Schema map[string]any

// The simple types.
var (
	String  = Schema{"type": "string"}
	Boolean = Schema{"type": "boolean"}
	Integer = Schema{"type": "integer"}
)

// With returns a copy that has one more keyword.
func (s Schema) With(keyword string, value any) Schema {
	s = maps.Clone(s)
	s[keyword] = value
	return s
}

// Document returns a copy that can be the root of a schema.
func (s Schema) Document(title string) Schema {
	return s.With("$schema", "http://json-schema.org/draft-07/schema#").With("title", title)
}

// Enum is one of the given strings.
func Enum(values ...string) Schema { return String.With("enum", values) }

// AnyOf is a value that fits at least one of the schemas.
func AnyOf(all ...Schema) Schema { return Schema{"anyOf": all} }

// Array is a list of items.
func Array(item Schema) Schema { return Schema{"type": "array", "items": item} }

// OneOrMore is an item, or a list of them. It uses no anyOf, for which editors report every alternative
// instead of the fault. So the item must have only keywords that apply to its own types, unlike enum.
func OneOrMore(item Schema) Schema {
	types, several := item["type"].([]string)
	if !several {
		types = []string{item["type"].(string)}
	}
	return item.With("type", append([]string{"array"}, types...)).With("items", item)
}

// Map is a table whose keys the user chooses.
func Map(value Schema) Schema { return Schema{"type": "object", "additionalProperties": value} }

// Object is a table with the given keys and no others.
func Object(keys map[string]Schema) Schema {
	return Schema{"type": "object", "properties": keys, "additionalProperties": false}
}
