package config

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/pelletier/go-toml/v2"
)

// typeErrors lists the keys whose values have the wrong TOML type. The decoder reports only
// the first, in terms of Go types. Syntax errors and unknown keys are left to the decoder.
func typeErrors(doc []byte) (es KeyErrors) {
	var table map[string]any
	if toml.Unmarshal(doc, &table) == nil {
		es.checkTable("", reflect.TypeFor[Config](), table)
	}
	return es
}

func (es *KeyErrors) checkTable(prefix string, t reflect.Type, table map[string]any) {
	for _, field := range reflect.VisibleFields(t) {
		for key, v := range table {
			if field.IsExported() && strings.EqualFold(key, field.Tag.Get("toml")) {
				es.checkType(prefix+key, field.Type, v)
			}
		}
	}
}

// unitTypes accept a string or an integer.
var unitTypes = map[reflect.Type]string{
	reflect.TypeFor[Duration](): `a duration such as "5s"`,
	reflect.TypeFor[Size]():     `a size such as "64MiB"`,
	reflect.TypeFor[Memory]():   `a size or percentage such as "1GiB" or "50%"`,
	reflect.TypeFor[Count]():    `a whole number or "off"`,
}

func (es *KeyErrors) checkType(key string, t reflect.Type, v any) {
	_, isString := v.(string)
	_, isInt := v.(int64)
	_, isBool := v.(bool)
	table, isTable := v.(map[string]any)
	array, isArray := v.([]any)
	want, ok := unitTypes[t], false
	switch kind := t.Kind(); {
	case want != "":
		ok = isString || isInt
	case kind == reflect.String:
		want, ok = "a string in quotes", isString
	case kind == reflect.Int:
		want, ok = "a whole number", isInt
	case kind == reflect.Bool:
		want, ok = "true or false", isBool
	case kind == reflect.Struct:
		want, ok = "a table", isTable
		es.checkTable(key+".", t, table)
	case kind == reflect.Slice:
		want, ok = "an array of strings", isArray
		if t.Elem().Kind() == reflect.Struct {
			want = "an array of tables, written [[" + key + "]]"
		}
		for i, item := range array {
			es.checkType(fmt.Sprintf("%s[%d]", key, i), t.Elem(), item)
		}
	}
	if ok {
		return
	}
	if isString && (t.Kind() == reflect.Int || t.Kind() == reflect.Bool) {
		want += ", without quotes"
	}
	es.add(key, "expected %s", want)
}
