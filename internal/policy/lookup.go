package policy

import (
	"bytes"
	"strconv"
)

// Attributes returns the names of the attributes that the policy uses.
func (p *Policy) Attributes() (names []string) {
	for _, a := range p.attrs {
		names = append(names, a.name)
	}
	return names
}

// AttrsOf returns the attributes of a key. KeyOf accepts them once they have passed through Quote.
func (p *Policy) AttrsOf(rule string, key []byte) (attrs []Attr, ok bool) {
	r, err := p.Rule(rule)
	if err != nil {
		return nil, false
	}
	fields := keyFields(key)
	for i := 2; i+1 < len(fields); i += 2 {
		attrs = append(attrs, Attr{Name: []byte(fields[i]), Value: []byte(fields[i+1])})
	}
	return p.subnetsAsAddresses(attrs), r.keyedBy(attrs)
}

// Counts reports whether the rule can have a key. One from an earlier version of the rule may
// have other attributes.
func (r *Rule) Counts(key []byte) bool {
	return bytes.HasPrefix(key, r.Scope) && r.keyedBy(SplitKey(FormatKey(key)))
}

func keyFields(key []byte) (fields []string) {
	for len(key) > 0 && int(key[0]) < len(key) {
		end := 1 + int(key[0])
		fields, key = append(fields, string(key[1:end])), key[end:]
	}
	return fields
}

// Quote returns plain printable text unchanged, and anything else as a Go string literal.
// That includes a path which would change if it were normalised again.
func Quote(b []byte) string {
	decoded := bytes.HasPrefix(b, []byte("/")) && bytes.ContainsAny(b, "%?#")
	if quoted := strconv.Quote(string(b)); len(b) == 0 || len(quoted) != len(b)+2 || bytes.ContainsRune(b, ' ') || decoded {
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
