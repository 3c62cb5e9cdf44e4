package policy

import (
	"bytes"
	"strconv"
	"strings"
)

// Attributes returns the names of the attributes that the policy uses.
func (p *Policy) Attributes() (names []string) {
	for _, a := range p.attrs {
		names = append(names, a.name)
	}
	return names
}

// AttrsOf is the inverse of KeyOf. It fails for a key that holds a hash or a subnet.
func (p *Policy) AttrsOf(rule string, key []byte) (attrs []Attr, ok bool) {
	r, err := p.Rule(rule)
	if err != nil {
		return nil, false
	}
	fields := keyFields(key)
	for i := 2; i+1 < len(fields); i += 2 {
		name, value := fields[i], fields[i+1]
		if p.TypeOf(name) == "ip" {
			value = strings.TrimSuffix(value, "/64")
		}
		attrs = append(attrs, Attr{Name: []byte(name), Value: []byte(value)})
	}
	again, err := p.KeyOf(r, attrs)
	return attrs, err == nil && FormatKey(again) == FormatKey(key)
}

func keyFields(key []byte) (fields []string) {
	for len(key) > 0 && int(key[0]) < len(key) {
		end := 1 + int(key[0])
		fields, key = append(fields, string(key[1:end])), key[end:]
	}
	return fields
}

// Quote returns plain printable text unchanged, and anything else as a Go string literal.
func Quote(b []byte) string {
	if quoted := strconv.Quote(string(b)); len(b) == 0 || len(quoted) != len(b)+2 || bytes.ContainsRune(b, ' ') {
		return quoted
	}
	return string(b)
}

// Unquote is the inverse of Quote. Text that is not a string literal stands for itself.
func Unquote(text string) []byte {
	if s, err := strconv.Unquote(text); err == nil && text[0] == '"' {
		return []byte(s)
	}
	return []byte(text)
}
