package httpapi

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"sync"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"limitd/internal/policy"
)

// This is encoding/json/v2 for Go 1.26. Version 1 accepts duplicate fields, ignores their
// case and replaces invalid UTF-8, so that different keys would share a counter.

const maxJSONBytes = 256 << 10

var (
	buffers      = sync.Pool{New: func() any { return new(bytes.Buffer) }}
	readOptions  = json.RejectUnknownMembers(true)
	writeOptions = json.JoinOptions(json.Deterministic(true), jsontext.AllowInvalidUTF8(true)) // keys from RESP are any bytes
	jsonType     = []string{"application/json"}
	problemType  = []string{"application/problem+json"}
)

func release(b *bytes.Buffer) {
	if b.Reset(); b.Cap() <= 16<<10 {
		buffers.Put(b)
	}
}

// readJSON decodes the body into v. An empty body stands for {}.
func readJSON(w http.ResponseWriter, r *http.Request, v any) error {
	b := buffers.Get().(*bytes.Buffer)
	defer release(b)
	if _, err := b.ReadFrom(http.MaxBytesReader(w, r.Body, maxJSONBytes)); err != nil || b.Len() == 0 {
		return err
	}
	text := bytes.TrimPrefix(b.Bytes(), []byte("\uFEFF"))
	err := json.Unmarshal(text, v, readOptions)
	if body, ok := v.(interface{ checkText([]byte) error }); ok && err == nil {
		return body.checkText(text)
	}
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Errorf("invalid JSON at byte %d, in %s: %w", e.ByteOffset, fieldName(e.JSONPointer), e.Err)
	}
	e, ok := errors.AsType[*json.SemanticError](err)
	switch {
	case !ok || e.GoType == nil:
		return err
	case e.Err == json.ErrUnknownName:
		return fmt.Errorf("unknown %s", fieldName(e.JSONPointer))
	case e.Err == errScalar, e.Err == errEmpty:
		return fmt.Errorf("%s %w", fieldName(e.JSONPointer), e.Err)
	}
	return fmt.Errorf("%s must be %s", fieldName(e.JSONPointer), cmp.Or(kindNames[e.GoType.Kind()], "an object"))
}

var errEmpty = errors.New("is empty or null; give it a value, or leave it out")

// nonEmpty is an optional string that refuses "" and null.
type nonEmpty string

func (s *nonEmpty) UnmarshalJSON(text []byte) error {
	err := json.Unmarshal(text, (*string)(s))
	if err == nil && *s == "" {
		return errEmpty
	}
	return err
}

// nonNull is an optional boolean that refuses null.
type nonNull bool

func (b *nonNull) UnmarshalJSON(text []byte) error {
	if string(text) == "null" {
		return errEmpty
	}
	return json.Unmarshal(text, (*bool)(b))
}

// noEmptyFields, embedded in a body, makes readJSON refuse null, "" and {} everywhere but in the note.
// A client's undefined variable would otherwise select the default: all callers, or another period.
type noEmptyFields struct{}

func (noEmptyFields) checkText(text []byte) error {
	d := jsontext.NewDecoder(bytes.NewReader(text))
	for {
		token, err := d.ReadToken()
		if err != nil {
			return nil // the end: the text is valid
		}
		kind, at := token.Kind(), d.StackPointer()
		empty := kind == 'n' || kind == '"' && token.String() == "" || kind == '{' && d.PeekKind() == '}'
		if empty && at != "" && at != "/note" {
			return fmt.Errorf("%s %w", fieldName(at), errEmpty)
		}
	}
}

var kindNames = map[reflect.Kind]string{
	reflect.String: "a string", reflect.Bool: "true or false", reflect.Slice: "an array",
	reflect.Int64: "a whole number below 2^63", reflect.Uint8: "a database number", reflect.Float64: "a number",
}

func fieldName(p jsontext.Pointer) string {
	if p == "" {
		return "the body"
	}
	return fmt.Sprintf("field %.100q", strings.ReplaceAll(string(p[1:]), "/", "."))
}

// writeJSON answers with status 200.
func writeJSON(w http.ResponseWriter, v any) { writeBody(w, http.StatusOK, v) }

func writeBody(w http.ResponseWriter, status int, v any) {
	b := buffers.Get().(*bytes.Buffer)
	defer release(b)
	if err := json.MarshalWrite(b, v, writeOptions); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	writeEncoded(w, status, append(b.Bytes(), '\n'))
}

func writeEncoded(w http.ResponseWriter, status int, body []byte) {
	if status == http.StatusOK {
		w.Header()["Content-Type"] = jsonType
	} else {
		w.Header()["Content-Type"] = problemType
	}
	w.WriteHeader(status)
	w.Write(body)
}

// scalar is the value of an attribute. Numbers and booleans keep their spelling, and null
// is absent.
type scalar string

var errScalar = errors.New("must be a string, number, boolean or null")

func (s *scalar) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	token, err := d.ReadToken()
	switch kind := token.Kind(); {
	case kind == '{' || kind == '[':
		return errScalar
	case err == nil && kind != 'n':
		*s = scalar(token.String())
	}
	return err
}

type attributes map[string]scalar

func (a attributes) appendTo(dst []policy.Attr) []policy.Attr {
	for name, value := range a {
		dst = append(dst, policy.Attr{Name: []byte(name), Value: []byte(value)})
	}
	return dst
}
