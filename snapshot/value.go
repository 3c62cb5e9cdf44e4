package snapshot

import (
	"encoding/binary"
	"hash/crc32"
)

// The file stores a record under its name, with this value:
//
//	checksum(4) flags(1) expiry(8) state
const (
	expiryLen = 8

	valueFlagsOffset  = crc32.Size
	valueExpiryOffset = valueFlagsOffset + 1
	valueMin          = valueExpiryOffset + expiryLen // length of a value without a state
)

// The flags of a record, in the file and in the stream.
const (
	stateFollows  = 0
	stateIsExpiry = 1 // the state equals the 8 bytes of the expiry, as in GCRA, and is omitted
)

// value is a decoded value.
type value struct {
	flags  byte
	expiry int64
	state  []byte // nil if flags is stateIsExpiry
	crc    uint32
}

// isExpiry reports whether state is exactly the encoded expiry.
func isExpiry(state []byte, expiry int64) bool {
	return len(state) == expiryLen && int64(binary.LittleEndian.Uint64(state)) == expiry
}

// valueLen returns the number of bytes that appendValue appends.
func valueLen(state []byte, expiry int64) int {
	if isExpiry(state, expiry) {
		return valueMin
	}
	return valueMin + len(state)
}

// appendValue appends the value of a record, and also returns its checksum.
func appendValue(dst, name, state []byte, expiry int64) ([]byte, uint32) {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0) // the checksum, set below
	if isExpiry(state, expiry) {
		dst = append(dst, stateIsExpiry)
		dst = binary.LittleEndian.AppendUint64(dst, uint64(expiry))
	} else {
		dst = append(dst, stateFollows)
		dst = binary.LittleEndian.AppendUint64(dst, uint64(expiry))
		dst = append(dst, state...)
	}
	crc := valueCRC(name, dst[start+crc32.Size:])
	binary.LittleEndian.PutUint32(dst[start:], crc)
	return dst, crc
}

// valueCRC returns a record's checksum, which covers its name and the rest of its value.
func valueCRC(name, rest []byte) uint32 {
	return crc32.Update(crc32.Checksum(name, castagnoli), castagnoli, rest)
}

// decodeValue decodes v, the value stored under name, and reports whether it is intact. The state
// aliases v.
func decodeValue(name, v []byte) (x value, ok bool) {
	if len(v) < valueMin {
		return x, false
	}
	x = value{
		crc:    binary.LittleEndian.Uint32(v),
		flags:  v[valueFlagsOffset],
		expiry: int64(binary.LittleEndian.Uint64(v[valueExpiryOffset:])),
	}
	if x.crc != valueCRC(name, v[crc32.Size:]) {
		return x, false
	}
	switch x.flags {
	case stateFollows:
		x.state = v[valueMin:]
		return x, true
	case stateIsExpiry:
		return x, len(v) == valueMin
	}
	return x, false
}
