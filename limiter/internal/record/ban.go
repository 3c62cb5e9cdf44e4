package record

import (
	"net/netip"

	"limitd/internal/policy"
)

// BanScope is the subkey of a [Ban].
type BanScope struct {
	Policy []byte       // or *
	Range  netip.Prefix // of an address
}

// Append appends the subkey.
func (s BanScope) Append(dst []byte) []byte {
	dst = appendBytes(append(dst, 1), s.Policy)
	if s.Range.IsValid() {
		dst, _ = s.Range.AppendBinary(dst) // it cannot fail
	}
	return dst
}

// DecodeBanScope reads what Append wrote.
func DecodeBanScope(subkey []byte) (s BanScope, err error) {
	in := reader{b: subkey}
	in.byte()
	s.Policy = in.bytes()
	if in.more() && s.Range.UnmarshalBinary(in.rest()) != nil {
		in.fail()
	}
	return s, in.done("scope of a ban")
}

// Ban describes a ban. Its key and subkey say what it matches.
type Ban struct {
	Text       []byte // the printed value
	At         int64
	User, Note []byte
}

// Append encodes the record.
func (b *Ban) Append(dst []byte) []byte {
	return appendBytes(appendBytes(appendVarints(appendBytes(dst, b.Text), b.At), b.User), b.Note)
}

// DecodeBan reads what Append wrote.
func DecodeBan(b []byte) (Ban, error) {
	in := reader{b: b}
	ban := Ban{Text: in.bytes(), At: in.varint(), User: in.bytes(), Note: in.bytes()}
	return ban, in.done("ban")
}

// BanShapes lists the shapes that bans have.
type BanShapes struct {
	Changed int64 // when a ban was last added or removed
	Shapes  []BanShape
}

// BanShape is a shape, and how long some ban has it.
type BanShape struct {
	policy.Shape
	Permanent int64 // bans without an expiry
	Until     int64 // of the others
}

// Append encodes the record.
func (all *BanShapes) Append(dst []byte) []byte {
	dst = appendVarints(dst, all.Changed)
	for _, s := range all.Shapes {
		dst = append(appendBytes(dst, s.Name), s.Kind)
		dst = append(appendBytes(dst, s.Region), s.Bits)
		dst = appendVarints(dst, s.Permanent, s.Until)
	}
	return dst
}

// DecodeBanShapes reads what Append wrote.
func DecodeBanShapes(b []byte) (BanShapes, error) {
	in := reader{b: b}
	all := BanShapes{Changed: in.varint()}
	for in.more() {
		shape := policy.Shape{Name: in.string(), Kind: in.byte(), Region: in.string(), Bits: in.byte()}
		all.Shapes = append(all.Shapes, BanShape{Shape: shape, Permanent: in.varint(), Until: in.varint()})
	}
	return all, in.done("shapes of bans")
}
