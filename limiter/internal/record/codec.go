package record

import (
	"encoding/binary"
	"errors"
	"fmt"

	"limitd/algo"
)

// ErrUnreadable is wrapped by the error of every decoder.
var ErrUnreadable = errors.New("unreadable record")

// ParseLimit reads a limit expression, as [algo.Parse] does. It lets a caller cache the result.
type ParseLimit func(text []byte) (algo.Limit, error)

// reader reads fields in order. After the first fault, bad is set and every field is zero.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) fail() { r.bad, r.b = true, nil }

// done returns an error unless the whole record has been read.
func (r *reader) done(name string) error {
	if r.bad || len(r.b) > 0 {
		return fmt.Errorf("%w: %s", ErrUnreadable, name)
	}
	return nil
}

func (r *reader) more() bool { return len(r.b) > 0 }

func (r *reader) rest() []byte { return r.take(len(r.b)) }

func (r *reader) take(n int) []byte {
	if n > len(r.b) {
		r.fail()
		return nil
	}
	v := r.b[:n:n]
	r.b = r.b[n:]
	return v
}

func (r *reader) byte() byte {
	if v := r.take(1); v != nil {
		return v[0]
	}
	return 0
}

func (r *reader) bool() bool { return r.byte() == 1 }

func (r *reader) uint64() uint64 {
	if v := r.take(8); v != nil {
		return binary.LittleEndian.Uint64(v)
	}
	return 0
}

func (r *reader) digest() (d [16]byte) {
	copy(d[:], r.take(len(d)))
	return d
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) varint() int64 {
	v := r.uvarint()
	return int64(v>>1) ^ -int64(v&1)
}

// count reads a number of items that take at least a byte each.
func (r *reader) count() int {
	n := r.uvarint()
	if n > uint64(len(r.b)) {
		r.fail()
		return 0
	}
	return int(n)
}

func (r *reader) bytes() []byte { return r.take(r.count()) }

func (r *reader) string() string { return string(r.bytes()) }

func (r *reader) strings() (all []string) {
	for range r.count() {
		all = append(all, r.string())
	}
	return all
}

func (r *reader) varints() (all []int64) {
	for range r.count() {
		all = append(all, r.varint())
	}
	return all
}

func (r *reader) limit(parse ParseLimit) algo.Limit {
	l, err := parse(r.bytes())
	if err != nil {
		r.fail()
	}
	return l
}

func appendVarints(dst []byte, all ...int64) []byte {
	for _, n := range all {
		dst = binary.AppendVarint(dst, n)
	}
	return dst
}

func appendCount(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)) }

func appendBytes[T string | []byte](dst []byte, b T) []byte {
	return append(appendCount(dst, len(b)), b...)
}

func appendStrings(dst []byte, all []string) []byte {
	dst = appendCount(dst, len(all))
	for _, s := range all {
		dst = appendBytes(dst, s)
	}
	return dst
}

// AppendBytes appends a field with its length, as records have it. It also serves to build keys and
// hashes from several fields.
func AppendBytes(dst, b []byte) []byte { return appendBytes(dst, b) }

func appendUint64(dst []byte, n uint64) []byte { return binary.LittleEndian.AppendUint64(dst, n) }

func appendBools(dst []byte, all ...bool) []byte {
	for _, b := range all {
		dst = append(dst, 0)
		if b {
			dst[len(dst)-1] = 1
		}
	}
	return dst
}
