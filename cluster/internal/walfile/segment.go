// Package walfile is the only code that knows raft-wal's segment layout.
//
// raft-wal treats a bad end of the log as an interrupted write and drops it, even if it was
// acknowledged. So this package verifies segments before raft-wal opens them, and tells a torn
// write from corruption. Its tests fail if the library's format changes.
package walfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// raft-wal believes what it finds: it stops reading the newest segment where a frame
// makes no sense, checks the newest batch only, and makes a segment that is missing
// anew. Entries that were acknowledged would be gone and nobody would know. So every
// file is read and checked here before raft-wal gets it.
//
// A segment is a header and then batches: frames of entries, and a commit frame with
// the CRC32C of all that is new since the last one. A sealed one ends with the offsets
// of its entries in an index frame. Numbers are little endian; frames begin at
// multiples of 8.
const (
	walHeader = 32
	walFrame  = 8 // type, 3 zeros, and length of what follows, or the checksum of a batch

	frameEntry, frameIndex, frameCommit = 1, 2, 3
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Segment is a segment that was read.
type Segment struct {
	types.SegmentInfo
	rows    Rows
	f       *os.File
	Path    string
	offsets []uint32 // of the frames of its entries, from BaseIndex on
	End     int64    // behind the last whole batch, 0: there is none
	rest    int64    // behind the last byte of a batch that is not whole; at most end: there is none
	Index   uint64   // where the offsets are in the file, if it is sealed there, else 0
}

// Open reads and checks a segment. One that has not been sealed, and was
// written when the machine failed, may end with a part of a batch.
func Open(dir string, info types.SegmentInfo, rows Rows) (*Segment, error) {
	s := &Segment{SegmentInfo: info, rows: rows, Path: filepath.Join(dir, segment.FileName(info))}
	b, err := os.ReadFile(s.Path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%s is missing", s.Path)
	}
	if err != nil {
		return nil, err
	}
	if err := s.check(b); err != nil {
		return nil, fmt.Errorf("%s: %w", s.Path, err)
	}
	s.f, err = os.Open(s.Path)
	return s, err
}

// check compares what is in the file with what is known of it.
func (s *Segment) check(b []byte) error {
	s.walk(b)
	sealed := !s.SealTime.IsZero()
	last := s.BaseIndex + uint64(len(s.offsets)) - 1
	switch {
	case s.End > 0 && !s.headed(b):
		return errors.New("segment header mismatch")
	case sealed && (s.Index == 0 || s.Index != s.IndexStart):
		return fmt.Errorf("corrupt data after byte %d", s.End)
	case sealed && s.MaxIndex > last:
		return fmt.Errorf("segment ends at entry %d, expected %d", last, s.MaxIndex)
	case sealed:
		return nil
	case int64(len(b)) < int64(s.SizeLimit):
		return fmt.Errorf("segment is truncated: %d bytes, expected at least %d", len(b), s.SizeLimit)
	case len(s.offsets) > 0 && s.MinIndex > last:
		return fmt.Errorf("segment ends at entry %d, before its first entry %d", last, s.MinIndex)
	case s.Index == 0:
		s.rest = Written(b)
		return s.rows.interrupted(b, s.End, s.rest, last)
	}
	return nil
}

// walk finds the whole batches at the beginning.
func (s *Segment) walk(b []byte) {
	var offsets []uint32 // of the batch
	var index uint64
	at := int64(walHeader)
	for s.Index == 0 && at+walFrame <= int64(len(b)) {
		n := int64(binary.LittleEndian.Uint32(b[at+4:]))
		switch b[at] {
		case frameEntry:
			offsets = append(offsets, uint32(at))
		case frameIndex:
			index = uint64(at + walFrame)
		case frameCommit:
			if crc32.Checksum(b[s.End:at], castagnoli) != uint32(n) {
				return
			}
			s.offsets, offsets = append(s.offsets, offsets...), nil
			s.Index = index
			s.End = at + walFrame
			n = 0
		default:
			return
		}
		at += walFrame + padded(n)
	}
}

func padded(n int64) int64 { return (n + 7) &^ 7 }

// headed says that the file begins with the header of this segment.
func (s *Segment) headed(b []byte) bool {
	h := appendSegmentHeader(nil, s.SegmentInfo)
	return string(b[:walHeader]) == string(h)
}

func appendSegmentHeader(dst []byte, info types.SegmentInfo) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, 0x58eb6b0d) // and version 0
	for _, n := range []uint64{info.BaseIndex, info.ID, info.Codec} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	return dst
}

// Read returns the row at index i, which the segment holds.
func (s *Segment) Read(i uint64) ([]byte, error) {
	var head [walFrame]byte
	at := int64(s.offsets[i-s.BaseIndex])
	if _, err := s.f.ReadAt(head[:], at); err != nil {
		return nil, err
	}
	row := make([]byte, binary.LittleEndian.Uint32(head[4:]))
	if _, err := s.f.ReadAt(row, at+walFrame); err != nil {
		return nil, err
	}
	return row, nil
}

// Len returns the number of entries, counted from BaseIndex.
func (s *Segment) Len() uint64 { return uint64(len(s.offsets)) }

// Close closes the file.
func (s *Segment) Close() error { return s.f.Close() }

// ClearTorn zeroes the remains of a torn write in f, the segment's file.
func (s *Segment) ClearTorn(f types.WritableFile) error {
	if s.rest <= s.End {
		return nil
	}
	if _, err := f.WriteAt(make([]byte, s.rest-s.End), s.End); err != nil {
		return err
	}
	s.rest = 0
	return f.Sync()
}

// Seal appends the index to f, the segment's file, unless it has one.
func (s *Segment) Seal(f types.WritableFile) error {
	if s.Index != 0 {
		return nil
	}
	seal := s.appendSeal(nil)
	if _, err := f.WriteAt(seal, s.End); err != nil {
		return err
	}
	s.Index = uint64(s.End) + walFrame
	s.End += int64(len(seal))
	return f.Sync()
}

// appendSeal appends the batch that seals the segment.
func (s *Segment) appendSeal(dst []byte) []byte {
	from := len(dst)
	dst = binary.LittleEndian.AppendUint32(append(dst, frameIndex, 0, 0, 0), uint32(4*len(s.offsets)))
	for _, o := range s.offsets {
		dst = binary.LittleEndian.AppendUint32(dst, o)
	}
	if len(s.offsets)%2 == 1 {
		dst = append(dst, 0, 0, 0, 0)
	}
	sum := crc32.Checksum(dst[from:], castagnoli)
	return binary.LittleEndian.AppendUint32(append(dst, frameCommit, 0, 0, 0), sum)
}
