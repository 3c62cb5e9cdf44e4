package walfile

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/hashicorp/raft-wal/types"
)

// A frame header is the frame's type (1 byte), three zeros and a 4-byte value. The value is the
// length of the payload, except in a commit frame, which has no payload and stores the checksum of
// its batch there. Numbers are little endian.
const (
	frameHeaderLen   = 8
	frameValueOffset = 4
	frameAlign       = 8 // payloads are padded, so that every frame starts at a multiple of this
	indexEntryLen    = 4 // one offset in the payload of an index frame
)

// Frame types.
const (
	frameEntry  = 1
	frameIndex  = 2
	frameCommit = 3
)

const (
	segmentHeaderLen = 32
	segmentMagic     = 0x58eb6b0d // written as 8 bytes, the last of which is the format version, 0
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appendSegmentHeader appends the header that raft-wal writes for the segment.
func appendSegmentHeader(dst []byte, info types.SegmentInfo) []byte {
	for _, n := range []uint64{segmentMagic, info.BaseIndex, info.ID, info.Codec} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	return dst
}

func appendFrameHeader(dst []byte, frameType byte, value uint32) []byte {
	dst = append(dst, frameType, 0, 0, 0)
	return binary.LittleEndian.AppendUint32(dst, value)
}

// isFrame reports whether b[at:] starts with a frame header of that type, including the three zeros.
func isFrame(b []byte, at int64, frameType uint32) bool {
	return at+frameHeaderLen <= int64(len(b)) && binary.LittleEndian.Uint32(b[at:]) == frameType
}

// payloadLen returns the unpadded length of the payload of the entry or index frame at b[at:].
func payloadLen(b []byte, at int64) int64 {
	return int64(binary.LittleEndian.Uint32(b[at+frameValueOffset:]))
}

// commitMatches reports whether the commit frame at b[commit:] has the checksum of b[start:commit].
func commitMatches(b []byte, start, commit int64) bool {
	return crc32.Checksum(b[start:commit], castagnoli) == binary.LittleEndian.Uint32(b[commit+frameValueOffset:])
}

// padded rounds n up to a frame boundary.
func padded(n int64) int64 { return roundUp(n, frameAlign) }

func roundUp(n, unit int64) int64 { return (n + unit - 1) / unit * unit }
