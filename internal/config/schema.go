package config

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"limitd/cluster"
	"limitd/internal/api/rateheader"
	"limitd/internal/base/schema"
	"limitd/internal/webhook"
)

// Schema returns the JSON Schema of a configuration file. It checks keys and types; [Parse] also
// checks ranges, and how keys combine.
func Schema() schema.Schema {
	return schemaOf("", reflect.ValueOf(Default())).Document("limitd configuration")
}

// choices lists the values of each key that has only a few. The empty string stands for a default.
var choices = map[string][]string{
	"limits.durability": durabilities,
	"user.durability":   append([]string{""}, durabilities...),
	"user.commands":     slices.Sorted(maps.Keys(permissions)),
	"raft.log_store":    append([]string{""}, cluster.LogStores...),
	"log.level":         slices.Sorted(maps.Keys(logLevels)),
	"log.format":        logFormats,
	"http.headers":      rateheader.DialectNames,
	"webhook.events":    webhook.EventTypes,
}

// schemaOf describes a key, given its default.
func schemaOf(key string, v reflect.Value) schema.Schema {
	switch t := v.Type(); {
	case unitTypes[t] != "":
		return schema.Schema{"type": []string{"string", "integer"}, "title": "Write " + unitTypes[t] + "."}
	case t.Kind() == reflect.Slice:
		return schema.Array(schemaOf(key, reflect.Zero(t.Elem())))
	case t.Kind() == reflect.Bool:
		return schema.Boolean
	case t.Kind() == reflect.Int:
		return schema.Integer
	case choices[key] != nil:
		return schema.Enum(choices[key]...)
	case t.Kind() == reflect.String:
		return schema.String
	}
	keys := map[string]schema.Schema{}
	for f, value := range v.Fields() {
		name := f.Tag.Get("toml")
		if name == "" || name == "-" {
			continue
		}
		path := strings.TrimPrefix(key+"."+name, ".")
		keys[name] = annotate(schemaOf(path, value), path, value)
	}
	return schema.Object(keys)
}

// annotate adds a key's description and its default.
func annotate(s schema.Schema, key string, def reflect.Value) schema.Schema {
	s = s.With("description", descriptions[key])
	switch {
	case unitTypes[def.Type()] != "" && def.IsZero():
		return s.With("default", "off")
	case unitTypes[def.Type()] != "":
		return s.With("default", fmt.Sprint(def.Interface()))
	case def.Kind() == reflect.Bool:
		return s.With("default", def.Bool())
	case def.IsZero(), s["type"] == "object":
		return s
	}
	return s.With("default", def.Interface())
}
