package policy

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// Administrative commands accept a key as FormatKey prints it. Checks must not: a caller could
// then pass for another by sending the hash of their secret.

var (
	printedPair   = regexp.MustCompile(`^([^= ]+)=("(?:[^"\\]|\\.)*"|[^ ]*)(?: |$)`)
	printedSecret = regexp.MustCompile(`^[sS][hH][aA]256:[0-9a-fA-F]{64}$`)
	shortenedEnd  = regexp.MustCompile(`#[0-9a-f]{32}$`)
)

// literalMark precedes a value that is not from a printed key, although it looks so. No printed
// key has it, because Quote escapes it.
var literalMark = []byte{0}

// Literal returns the attribute by which an administrative command names the caller whose check
// sent a. The hash of a secret and a range of addresses keep their meaning.
func Literal(a Attr) Attr {
	text, _, _ := readText(a.Value)
	if len(text) != len(a.Value) || isShortened(text) || len(SplitKey(string(a.Name)+"="+string(text))) > 1 {
		a.Value = slices.Concat(literalMark, a.Value)
	}
	return a
}

// MarkedLiteral reports whether a name=value argument was changed by Literal. Releases before 0.4.0
// would take it for another caller.
func MarkedLiteral(arg []byte) bool {
	a, ok := ParseAttr(arg)
	return ok && bytes.HasPrefix(a.Value, literalMark)
}

// readText removes the quotes of a printed value, or the mark of a literal one.
func readText(raw []byte) (text []byte, quoted, literal bool) {
	text, literal = bytes.CutPrefix(raw, literalMark)
	if literal {
		return text, false, true
	}
	text = Unquote(string(raw))
	if len(text) != len(raw) && Quote(text) == string(raw) {
		return text, true, false
	}
	return raw, false, false
}

func isShortened(text []byte) bool { return len(text) == maxField+1 && shortenedEnd.Match(text) }

// WithBanValues adds each quoted or literal value as a check would send it, for bans to match.
func WithBanValues(attrs []Attr) []Attr {
	all := slices.Clip(attrs)
	for _, a := range attrs {
		if text, _, _ := readText(a.Value); len(text) != len(a.Value) && len(banOnly)+len(a.Name) <= MaxName {
			all = AppendForBans(all, string(a.Name), string(text))
		}
	}
	return all
}

// SplitKey returns the attributes of a printed key, with their values still quoted, or nil.
func SplitKey(text string) (attrs []Attr) {
	for text != "" {
		pair := printedPair.FindStringSubmatch(text)
		if pair == nil {
			return nil
		}
		attrs = append(attrs, Attr{[]byte(pair[1]), []byte(pair[2])})
		text = text[len(pair[0]):]
	}
	return attrs
}

// KeyAttributes returns the names by which the policy's rules count, as a printed key has them.
func (p *Policy) KeyAttributes() (names []string) {
	for _, r := range p.Rules {
		for _, f := range slices.Concat(r.by...) {
			names = append(names, f.name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// keyedBy reports whether the attributes have the names of one of the rule's keys, in order.
func (r *Rule) keyedBy(attrs []Attr) bool {
	return slices.EqualFunc(r.by, attrs, func(alternatives []field, a Attr) bool {
		return slices.ContainsFunc(alternatives, func(f field) bool { return f.name == string(a.Name) })
	})
}

// expand splits an argument that holds a whole key, and names subnets after their address.
func (p *Policy) expand(args []Attr) (attrs []Attr) {
	for _, a := range args {
		parts := SplitKey(string(a.Name) + "=" + string(a.Value))
		if len(parts) < 2 || bytes.HasPrefix(a.Value, literalMark) || !slices.ContainsFunc(p.Rules, func(r *Rule) bool { return r.keyedBy(parts) }) {
			parts = []Attr{a}
		}
		attrs = append(attrs, parts...)
	}
	return p.subnetsAsAddresses(attrs)
}

// subnetsAsAddresses renames ip.net to ip, or drops it if ip is given too.
func (p *Policy) subnetsAsAddresses(given []Attr) (attrs []Attr) {
	for _, a := range given {
		if base, net := bytes.CutSuffix(a.Name, []byte(".net")); net && p.TypeOf(string(base)) == "ip" {
			if slices.ContainsFunc(given, func(other Attr) bool { return bytes.Equal(other.Name, base) }) {
				continue
			}
			a.Name = base
		}
		attrs = append(attrs, a)
	}
	return attrs
}

// readPrinted is normalise for a value that may come from a printed key. The error does not
// repeat the value, which may be a misplaced secret.
func (a *attribute) readPrinted(buf *[]byte, raw []byte) (v value, err error) {
	text, quoted, literal := readText(raw)
	switch {
	case len(text) == 0:
	case a.kind == secretKind && printedSecret.Match(text):
		v.text = bytes.ToLower(text)
	case a.kind == secretKind && bytes.HasPrefix(text, []byte(secretPrefix)):
		err = errors.New("a whole hash: " + secretPrefix + " must be followed by 64 hexadecimal digits")
	case a.kind == ipKind && bytes.ContainsRune(text, '/'):
		v, err = a.readPrefix(string(text))
	case a.kind != secretKind && a.kind != ipKind && !literal && isShortened(text):
		v = value{text: text, short: true, rough: true}
	case a.kind == pathKind && quoted && strings.HasPrefix(string(text), "/"):
		v.text = text // it has been decoded
	case a.kind == lowerPathKind && quoted && strings.HasPrefix(string(text), "/"):
		v.text = []byte(fold(string(text)))
	default:
		v, err = a.canonical(buf, text)
	}
	if err != nil {
		return v, fmt.Errorf("the value is not %w", err)
	}
	return v, nil
}

const rangesNeedBans = "to stop a range, use `limitd ban add` or RL.BAN ADD"

// readPrefix reads a range by which addresses are counted.
func (a *attribute) readPrefix(text string) (value, error) {
	if prefix, err := netip.ParsePrefix(text); err == nil {
		v := value{text: prefix.Masked().AppendTo(nil), addr: prefix.Masked().Addr(), rough: true}
		v.subnet = !bytes.Equal(v.text, a.appendAddr(nil, v.addr))
		if !v.subnet || bytes.Equal(v.text, appendNet(nil, v.addr)) {
			return v, nil
		}
	}
	return value{}, fmt.Errorf("an IP address, the /%d of an IPv6 address, or the /24 or /48 of a rule that counts by subnet; "+rangesNeedBans, a.prefixBits())
}
