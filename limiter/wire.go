package limiter

import (
	"encoding/binary"

	"limitd/algo"
	"limitd/fsm"
)

// The primitives that frames and stored charges are made of.

func appendVerdict(dst []byte, v *algo.Verdict) []byte {
	dst = append(dst, oneIf(v.Allowed))
	dst = binary.AppendVarint(dst, v.Limit)
	dst = binary.AppendVarint(dst, v.Remaining)
	dst = binary.AppendVarint(dst, v.RetryAfter)
	return binary.AppendVarint(dst, v.ResetAfter)
}

func appendVarints(dst []byte, all ...int64) []byte {
	for _, n := range all {
		dst = binary.AppendVarint(dst, n)
	}
	return dst
}

func oneIf(b bool) byte {
	if b {
		return 1
	}
	return 0
}

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

// frameReader reads a frame; after the first fault bad is set and all is zero.
type frameReader struct {
	b       []byte
	bad     bool
	version uint8
	unknown bool    // the present call is well-formed, but this node does not understand it
	nested  bool    // the present call is inside an Exec
	limits  *Limits // of a request
	sender
}

// limit reads an expression, which is checked as if a client had sent it.
func (r *frameReader) limit() algo.Limit {
	text := r.key()
	if r.bad {
		return algo.Limit{}
	}
	l, err := r.limits.Parse(text)
	r.unknown = r.unknown || err != nil
	return l
}

func (r *frameReader) verdict(v *algo.Verdict) {
	v.Allowed = r.byte() == 1
	v.Limit, v.Remaining = r.varint(), r.varint()
	v.RetryAfter, v.ResetAfter = r.varint(), r.varint()
}

func (r *frameReader) byte() byte {
	if len(r.b) == 0 {
		r.bad = true
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return v
}

func (r *frameReader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.bad, r.b = true, nil
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *frameReader) varint() int64 {
	v, n := binary.Varint(r.b)
	if n <= 0 {
		r.bad, r.b = true, nil
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *frameReader) uint64() uint64 {
	if len(r.b) < 8 {
		r.fail()
		return 0
	}
	v := binary.LittleEndian.Uint64(r.b)
	r.b = r.b[8:]
	return v
}

func (r *frameReader) fail() { r.bad, r.b = true, nil }

// count reads a number of items that take at least a byte each.
func (r *frameReader) count(most int) int {
	n := r.uvarint()
	if n > uint64(min(most, len(r.b))) {
		r.fail()
		return 0
	}
	return int(n)
}

// bytes reads a length-prefixed field of up to most bytes.
func (r *frameReader) bytes(most int) []byte {
	n := r.count(most)
	v := r.b[:n:n]
	r.b = r.b[n:]
	return v
}

// key reads a key that a record may have.
func (r *frameReader) key() []byte { return r.bytes(fsm.MaxKey) }
