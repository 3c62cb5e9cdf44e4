package policy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// AllPolicies stands for every policy, present and future, in a ban.
const AllPolicies = "*"

// banOnly precedes the name of an attribute that a gateway adds for bans alone. No policy can use such a name.
const banOnly = "?"

// AppendForBans appends an attribute that only bans see: it cannot fail a call, and a retry
// under the call's ID may have another value. It leaves out one that does not fit.
func AppendForBans(attrs []Attr, name, value string) []Attr {
	if value == "" || len(value) > MaxValue || len(attrs) >= MaxAttributes {
		return attrs
	}
	return append(attrs, Attr{[]byte(banOnly + name), []byte(value)})
}

// ForBans reports whether the attribute is from AppendForBans.
func (a Attr) ForBans() bool { return bytes.HasPrefix(a.Name, []byte(banOnly)) }

// BanName is the name under which the attribute can be banned.
func (a Attr) BanName() []byte { return bytes.TrimPrefix(a.Name, []byte(banOnly)) }

// Shape says how to find the bans that a value of an attribute may have. A ban keeps the type that
// it was made with, so it matches the same values whatever later documents say about the attribute.
type Shape struct {
	Name   string
	Kind   uint8
	Region string // of a phone number without a country code, unless the policy has its own
	Bits   uint8  // of an address: how many select the record. Those of IPv6 count from v6Bits.
}

const v6Bits = 64

// Target is a value that can be banned.
type Target struct {
	Shape
	Key   []byte       // of the record; ranges that differ only in their last 7 bits share it
	Range netip.Prefix // of an address
	Text  string       // name=value, as a key is printed
}

// AppendKey appends the key of the bans of this shape that can match a value in a check under p.
// It returns the address, if the value is one, and false if no such ban can match.
// parsed saves parsing the same value for each shape; it starts as the zero address. With printed, a secret
// may be given as its hash.
func (s *Shape) AppendKey(dst []byte, p *Policy, raw []byte, parsed *netip.Addr, printed bool) (key []byte, addr netip.Addr, ok bool) {
	a := attribute{kind: kind(s.Kind), region: s.Region}
	if a.kind == ipKind {
		if !parsed.IsValid() {
			*parsed, _ = parseAddr(string(raw))
		}
		if addr = *parsed; !addr.IsValid() || addr.Is6() != (s.Bits >= v6Bits) {
			return dst, addr, false
		}
		return s.appendRangeKey(dst, addr), addr, true
	}
	if i, known := p.index[s.Name]; known && p.attrs[i].kind == a.kind {
		a = p.attrs[i]
	}
	var room []byte
	v, err := a.canonical(&room, raw)
	if printed && a.kind == secretKind && printedSecret.Match(raw) {
		v, err = a.readPrinted(&room, raw)
	}
	return v.appendField(s.appendName(dst)), addr, err == nil
}

func (s *Shape) appendName(dst []byte) []byte {
	return append(append(append(dst, byte(len(s.Name))), s.Name...), s.Kind)
}

func (s *Shape) appendRangeKey(dst []byte, addr netip.Addr) []byte {
	dst, all := append(s.appendName(dst), s.Bits), addr.As16()
	if addr.Is4() {
		return append(dst, all[12:12+s.Bits/8]...)
	}
	return append(dst, all[:(s.Bits-v6Bits)/8]...)
}

// target reads a value that may come from a printed key. The error does not repeat it.
func (a *attribute) target(raw []byte) (t Target, err error) {
	t.Shape = Shape{Name: a.name, Kind: uint8(a.kind), Region: a.region}
	prefix, notPrefix := netip.ParsePrefix(string(raw))
	switch {
	case a.kind != secretKind && printedSecret.Match(raw):
		return t, fmt.Errorf("%s is not declared as a secret, so no check carries its hash; ban the value itself", a.name)
	case a.kind != ipKind && a.kind != secretKind && notPrefix == nil:
		return t, fmt.Errorf(`a range matches only addresses; add attributes = { %s = "ip" } to the policy`, a.name)
	case a.kind != ipKind:
		v, err := a.readPrinted(new([]byte), raw)
		if err == nil && len(v.text) == 0 {
			err = errors.New("the value is empty, which counts as absent")
		}
		t.Key = v.appendField(t.appendName(nil))
		t.Text = FormatKey(v.appendField(appendField(scope("", ""), []byte(a.name))))
		return t, err
	case notPrefix != nil:
		addr, err := parseAddr(string(raw))
		if err != nil {
			return t, errors.New("the value is not an IP address or a range, such as 192.0.2.1 or 2001:db8::/32")
		}
		prefix = netip.PrefixFrom(addr, min(a.prefixBits(), addr.BitLen()))
	case prefix.Addr().Is4In6() && prefix.Bits() >= 96:
		prefix = netip.PrefixFrom(prefix.Addr().Unmap(), prefix.Bits()-96)
	}
	t.Range = prefix.Masked()
	if t.Bits, t.Text = uint8(t.Range.Bits()&^7), a.name+"="+t.Range.String(); t.Range.Addr().Is6() {
		t.Bits += v6Bits
	} else if t.Range.IsSingleIP() {
		t.Text = a.name + "=" + t.Range.Addr().String()
	}
	t.Key = t.appendRangeKey(nil, t.Range.Addr())
	return t, nil
}

// attributeFor returns the attribute that a name stands for. ip.net stands for ip.
func (p *Policy) attributeFor(name []byte) (attribute, bool) {
	i, used := p.index[string(p.subnetsAsAddresses([]Attr{{Name: name}})[0].Name)]
	if !used {
		return attribute{}, false
	}
	return p.attrs[i], true
}

// Targets returns what banning a value under a policy, or AllPolicies, has to store: one target for
// each type that the policies give the attribute. It is an error if the ban could match nothing.
func (d *Document) Targets(policy string, ban Attr) (targets []Target, err error) {
	names := []string{policy}
	if policy == AllPolicies {
		names = d.Names()
	}
	seen := map[attribute]bool{}
	for _, name := range names {
		a, used := d.Policies[name].attributeFor(ban.Name)
		if !used || seen[a] {
			continue
		}
		seen[a] = true
		t, invalid := a.target(ban.Value)
		if err = cmp.Or(err, invalid); invalid == nil && !slices.ContainsFunc(targets, t.same) {
			targets = append(targets, t)
		}
	}
	switch {
	case len(targets) > 1: // any other type matches all that text does, and a secret must not be stored as text
		return slices.DeleteFunc(targets, func(t Target) bool { return kind(t.Kind) == textKind }), nil
	case len(targets) == 1:
		return targets, nil
	case err != nil:
		return nil, err
	case policy == AllPolicies:
		return nil, errors.New("no policy uses that attribute, so the ban would match nothing")
	}
	return nil, fmt.Errorf("policy %s does not use that attribute, so the ban would match nothing; %s", policy, suggest(string(ban.Name), d.Policies[policy].AttributeNames()))
}

func (t *Target) same(other Target) bool {
	return bytes.Equal(t.Key, other.Key) && t.Range == other.Range
}

// Readings returns the targets that a value stands for under any type. Phone numbers are read in
// the regions of the document and in the further ones.
func (d *Document) Readings(given Attr, regions ...string) (all []Target) {
	name := strings.TrimSuffix(string(given.Name), ".net")
	attrs := map[attribute]bool{{name: name, kind: ipKind}: true}
	for k := range kindNames {
		attrs[attribute{name: string(given.Name), kind: kind(k)}] = true
	}
	for _, region := range regions {
		attrs[attribute{name: string(given.Name), kind: phoneKind, region: region}] = true
	}
	for _, p := range d.Policies {
		if a, used := p.attributeFor(given.Name); used {
			attrs[a] = true
		}
	}
	for a := range attrs {
		if t, err := a.target(given.Value); err == nil && !slices.ContainsFunc(all, t.same) {
			all = append(all, t)
		}
	}
	return all
}

// NamedBy reports whether a printed key has this value. An address also matches a range or a
// subnet that contains it.
func (t *Target) NamedBy(key string) bool {
	if !strings.Contains(key, t.Name) {
		return false
	}
	if !t.Range.IsValid() {
		return strings.Contains(" "+key+" ", " "+t.Text+" ") && slices.ContainsFunc(SplitKey(key), func(a Attr) bool {
			return string(a.Name)+"="+string(a.Value) == t.Text
		})
	}
	return slices.ContainsFunc(SplitKey(key), func(a Attr) bool {
		other, err := (&attribute{kind: ipKind}).target(a.Value)
		return strings.TrimSuffix(string(a.Name), ".net") == t.Name && err == nil && other.Range.Overlaps(t.Range)
	})
}

// BanKey returns a printed name=value in the form of a counter's key.
func BanKey(text string) []byte {
	name, value, _ := strings.Cut(text, "=")
	v := Unquote(value)
	return append(append(appendField(scope("", ""), []byte(name)), byte(len(v))), v...)
}
