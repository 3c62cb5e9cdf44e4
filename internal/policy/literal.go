package policy

import (
	"bytes"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

var likeHash = regexp.MustCompile(`^(?i:` + secretPrefix + `.*|[0-9a-f]{64})$`)

// caution says how a value that names a caller is read, if it seems to mean something else, or
// returns "". It does not repeat the value, which may be a secret.
func (a *attribute) caution(raw []byte) string {
	text, _, _ := readText(raw)
	v, err := a.readPrinted(new([]byte), raw)
	_, notRange := netip.ParsePrefix(string(text))
	switch {
	case err != nil || a.kind == ipKind || a.kind == secretKind && printedSecret.Match(text):
	case a.kind == secretKind && likeHash.Match(text):
		return "the value of " + a.name + " is read as the secret itself; if it is a hash, write " + secretPrefix + " and its 64 digits"
	case a.kind != secretKind && printedSecret.Match(text):
		return a.name + " is not declared as a secret, so the hash matches only that very text"
	case a.kind != secretKind && notRange == nil:
		return a.name + ` is not declared as "ip", so the range matches only that very text, and no address in it; to stop a range, declare the type and use a ban`
	case bytes.ContainsRune(text, '*') || bytes.ContainsAny(v.text, "?["):
		return "the value of " + a.name + " is literal, not a pattern; to match a pattern, use a rule's when"
	}
	return ""
}

// Caution says which of the attributes that select a key of the rule may not mean what they seem to, or returns "".
func (d *Document) Caution(r *Rule, attrs []Attr) string {
	var all []string
	p := d.Policies[r.Policy]
	for _, a := range p.expand(attrs) {
		i, used := p.index[string(a.Name)]
		if !used || !slices.ContainsFunc(slices.Concat(r.by...), func(f field) bool { return f.attr == i }) {
			continue
		}
		if text := p.attrs[i].caution(a.Value); text != "" {
			all = append(all, text)
		}
	}
	return strings.Join(all, "; ")
}

// Caution is [Document.Caution] for the value that the target was read from.
func (t *Target) Caution(raw []byte) string {
	return (&attribute{name: t.Name, kind: kind(t.Kind), region: t.Region}).caution(raw)
}
