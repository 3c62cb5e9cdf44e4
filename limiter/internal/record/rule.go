package record

import (
	"bytes"

	"limitd/internal/policy"
)

// Penalty is a key's block or gap.
type Penalty policy.Penalty

// Append encodes the record.
func (p Penalty) Append(dst []byte) []byte { return appendVarints(dst, p.Count, p.Until) }

// DecodePenalty reads what Append wrote.
func DecodePenalty(b []byte) (Penalty, error) {
	in := reader{b: b}
	p := Penalty{Count: in.varint(), Until: in.varint()}
	return p, in.done("block or gap")
}

// Outcomes is a key's history for failure_ratio, oldest first.
type Outcomes []policy.Outcomes

// Append encodes the record.
func (all Outcomes) Append(dst []byte) []byte {
	for _, o := range all {
		dst = appendVarints(dst, o.Expiry, o.Total, o.Failed)
	}
	return dst
}

// DecodeOutcomes reads what Append wrote.
func DecodeOutcomes(b []byte) (all Outcomes, err error) {
	in := reader{b: b}
	for in.more() {
		all = append(all, policy.Outcomes{Expiry: in.varint(), Total: in.varint(), Failed: in.varint()})
	}
	return all, in.done("outcomes")
}

// Override replaces the limits of a rule for one key.
type Override struct {
	Limits     []byte // joined by semicolons, or "unlimited"
	Noted      bool   // it has the following fields, which need feature level 4
	User, Note []byte
}

var noteSeparator = []byte{0}

// Append encodes the record.
func (o *Override) Append(dst []byte) []byte {
	dst = append(dst, o.Limits...)
	if o.Noted {
		dst = append(append(dst, noteSeparator...), o.User...)
		dst = append(append(dst, noteSeparator...), o.Note...)
	}
	return dst
}

// DecodeOverride reads what Append wrote. It does not allocate.
func DecodeOverride(b []byte) (o Override, err error) {
	var whole bool
	o.Limits, b, o.Noted = bytes.Cut(b, noteSeparator)
	o.User, o.Note, whole = bytes.Cut(b, noteSeparator)
	in := reader{bad: o.Noted != whole}
	return o, in.done("override")
}

// Level is the state of an adaptive rule.
type Level struct {
	Written int64 // the rule's limit that it started from
	policy.Level
}

// Append encodes the record.
func (l Level) Append(dst []byte) []byte { return appendVarints(dst, l.Written, l.Limit, l.Due) }

// DecodeLevel reads what Append wrote.
func DecodeLevel(b []byte) (Level, error) {
	in := reader{b: b}
	l := Level{Written: in.varint(), Level: policy.Level{Limit: in.varint(), Due: in.varint()}}
	return l, in.done("adaptive limit")
}

// Signal is the latest load of a signal.
type Signal struct {
	Load int64 // in millionths
	At   int64
}

// Append encodes the record.
func (s Signal) Append(dst []byte) []byte { return appendVarints(dst, s.Load, s.At) }

// DecodeSignal reads what Append wrote.
func DecodeSignal(b []byte) (Signal, error) {
	in := reader{b: b}
	s := Signal{Load: in.varint(), At: in.varint()}
	return s, in.done("signal")
}
