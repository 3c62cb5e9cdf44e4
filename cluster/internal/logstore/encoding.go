package logstore

import (
	"encoding/binary"
	"hash/crc32"
)

const (
	uint64Len = 8

	// A bbolt file stores a value as a version byte, a body and a checksum.
	valueOverhead = 1 + crc32.Size
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appendUint64s appends numbers in big-endian order.
func appendUint64s(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	return dst
}

// decodeUint64 returns the big-endian number at the start of b, or 0 if b is too short. For Raft's
// own values, [Store.GetUint64] reports a wrong length as corruption.
func decodeUint64(b []byte) uint64 {
	if len(b) < uint64Len {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}

// trailingSum returns the checksum that b ends with, or 0 if b is too short to have one.
func trailingSum(b []byte) uint64 {
	if len(b) < crc32.Size {
		return 0
	}
	return uint64(binary.LittleEndian.Uint32(b[len(b)-crc32.Size:]))
}

// valueBody returns a stored value without its version byte and its checksum.
func valueBody(stored []byte) []byte { return stored[1 : len(stored)-crc32.Size] }

// valueSum returns the CRC32C of prefix followed by body. The prefix is the value's key in format 2,
// and the version byte in format 3.
func valueSum(prefix, body []byte) uint32 {
	return crc32.Update(crc32.Checksum(prefix, castagnoli), castagnoli, body)
}

// sumMatches reports whether a stored value ends with the valueSum of prefix and its body. It
// ignores the stored version byte, so that the caller can tell when only that byte is corrupt.
func sumMatches(prefix, stored []byte) bool {
	if len(stored) < valueOverhead {
		return false
	}
	return uint64(valueSum(prefix, valueBody(stored))) == trailingSum(stored)
}
