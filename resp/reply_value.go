package resp

import (
	"reflect"
	"sync"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/wire"
)

// appendValue renders what the HTTP API returns as JSON: a struct as a map with the same names, a
// time in RFC 3339, a bool as 1 or 0, and a nil pointer as null.
func (p proto) appendValue(dst []byte, v reflect.Value) []byte {
	switch v.Kind() {
	case reflect.String:
		return redcon.AppendBulkString(dst, v.String())
	case reflect.Bool:
		return wire.AppendInt(dst, int64(oneIf(v.Bool())))
	case reflect.Uint64: // a cursor
		return wire.AppendInt(dst, int64(v.Uint()))
	case reflect.Pointer:
		if v.IsNil() {
			return p.null(dst)
		}
		return p.appendValue(dst, v.Elem())
	case reflect.Slice:
		dst = redcon.AppendArray(dst, v.Len())
		for i := range v.Len() {
			dst = p.appendValue(dst, v.Index(i))
		}
		return dst
	case reflect.Struct:
		if t, ok := reflect.TypeAssert[time.Time](v); ok {
			return redcon.AppendBulkString(dst, t.Format(time.RFC3339Nano))
		}
		fields := namedFields(v.Type())
		dst = p.mapOf(dst, len(fields))
		for _, f := range fields {
			dst = p.appendValue(redcon.AppendBulkString(dst, f.name), v.FieldByIndex(f.index))
		}
		return dst
	}
	return wire.AppendInt(dst, v.Int())
}

type namedField struct {
	name  string
	index []int
}

var fieldsByType sync.Map // of reflect.Type to []namedField

func namedFields(t reflect.Type) (fields []namedField) {
	if known, ok := fieldsByType.Load(t); ok {
		return known.([]namedField)
	}
	for _, f := range reflect.VisibleFields(t) {
		if name := f.Tag.Get("json"); name != "" && name != "-" {
			fields = append(fields, namedField{name, f.Index})
		}
	}
	fieldsByType.Store(t, fields)
	return fields
}
