package policy

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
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
			if len(v.text) == 0 {
				continue
			}
			dst = appendField(dst, []byte(f.name))
			if f.net {
				dst = appendField(dst, appendNet(make([]byte, 0, 48), v.addr))
			} else {
				dst = appendField(dst, v.text)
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
		if quoted := strconv.Quote(v); len(quoted) != len(v)+2 || strings.Contains(v, " ") {
			v = quoted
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
	key := scope("", "")
	for _, arg := range args {
		a, _ := ParseAttr(arg)
		if i, used := p.index[string(a.Name)]; used {
			if v, err := p.attrs[i].normalise(new([]byte), a.Value); err == nil {
				key = appendField(appendField(key, a.Name), v.text)
			}
		}
	}
	return FormatKey(key)
}
