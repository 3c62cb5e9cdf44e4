package policy

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
)

// A counter's key is a sequence of fields, each a length byte and its bytes: the policy and
// the rule (or an empty field and the budget), then a name and a value for each entry of by.

// field is an entry of by, or one of its alternatives.
type field struct {
	name string // as written: ip, ip.net
	attr int
	net  bool
}

// maxField is the longest value that a key holds unchanged. A longer one is cut and gets a
// hash, which makes it one byte longer than this, so it cannot equal an unchanged value.
const maxField = 128

func appendField(dst, b []byte) []byte {
	if len(b) <= maxField {
		return append(append(dst, byte(len(b))), b...)
	}
	sum := sha256.Sum256(b)
	dst = append(append(dst, maxField+1), b[:maxField-32]...)
	return hex.AppendEncode(append(dst, '#'), sum[:16])
}

func (v *value) appendField(dst []byte) []byte {
	if v.short {
		return append(append(dst, maxField+1), v.text...)
	}
	return appendField(dst, v.text)
}

func scope(first, second string) []byte {
	return appendField(appendField(nil, []byte(first)), []byte(second))
}

// appendKey appends the fields that follow the scope. absent is an entry of by that the call
// has no value for, or nil.
func (r *Rule) appendKey(dst []byte, values []value) (key []byte, absent []field) {
next:
	for _, alternatives := range r.by {
		for _, f := range alternatives {
			v := &values[f.attr]
			if len(v.text) == 0 || v.subnet && !f.net {
				continue
			}
			dst = appendField(dst, []byte(f.name))
			if f.net {
				dst = appendField(dst, appendNet(make([]byte, 0, 48), v.addr))
			} else {
				dst = v.appendField(dst)
			}
			continue next
		}
		dst, absent = append(appendField(dst, []byte(alternatives[0].name)), 0), alternatives
	}
	return dst, absent
}

// FormatKey returns a key's attributes as "name=value name=value". A value that is not
// plain printable text is quoted. The key of a rule without by is "*".
func FormatKey(key []byte) string {
	var pairs []string
	fields := keyFields(key)
	for i := 2; i+1 < len(fields); i += 2 {
		v := fields[i+1]
		if v != "" {
			v = Quote([]byte(v))
		}
		pairs = append(pairs, fields[i]+"="+v)
	}
	if pairs == nil {
		return "*"
	}
	return strings.Join(pairs, " ")
}

// Describe formats name=value arguments like a key. It leaves out those that the policy
// does not use or cannot normalise.
func (p *Policy) Describe(args [][]byte) string {
	attrs := make([]Attr, len(args))
	for i, arg := range args {
		attrs[i], _ = ParseAttr(arg)
	}
	key := scope("", "")
	for _, a := range p.expand(attrs) {
		if i, used := p.index[string(a.Name)]; used && len(a.Value) > 0 {
			if v, err := p.attrs[i].readPrinted(new([]byte), a.Value); err == nil {
				key = v.appendField(appendField(key, a.Name))
			}
		}
	}
	return FormatKey(key)
}

// BudgetKey returns the key that the rule counts under when it is enforced. A rule with a budget
// counts under a key of its own while it is not.
func (r *Rule) BudgetKey(key []byte) []byte {
	if r.Budget == "" || !bytes.HasPrefix(key, r.OwnScope) {
		return key
	}
	return slices.Concat(r.Scope, key[len(r.OwnScope):])
}

// OwnKey is the inverse of BudgetKey.
func (r *Rule) OwnKey(key []byte) []byte { return slices.Concat(r.OwnScope, key[len(r.Scope):]) }
