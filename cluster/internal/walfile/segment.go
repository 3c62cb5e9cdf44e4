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

// Segment is a verified segment that is open for reading.
type Segment struct {
	types.SegmentInfo // the metadata

	Path        string
	End         int64  // offset after the last complete batch, or 0 if there is none
	IndexOffset uint64 // offset of the index frame's payload, or 0 if the file has none

	rows    Rows
	f       *os.File
	offsets []uint32 // offsets[i] is where the frame of entry BaseIndex+i starts
	tornEnd int64    // if above End, the bytes from End to tornEnd are a torn write
}

// Open reads a whole segment and verifies it against its metadata. It does not change the file.
// The tail may end with a torn write, whose entries are ignored; see [Segment.ClearTorn].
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

// check finds the entries in b, the contents of the file, and compares them with the metadata.
func (s *Segment) check(b []byte) error {
	s.scanBatches(b)
	// The header is written with the first batch, so an empty segment has none.
	if s.End > 0 && !s.headerMatches(b) {
		return errors.New("segment header mismatch")
	}
	last := s.BaseIndex + s.Len() - 1
	if s.SealTime.IsZero() {
		return s.checkTail(b, last)
	}
	return s.checkSealed(last)
}

// checkSealed verifies a segment that the metadata records as sealed. last is the last entry found.
func (s *Segment) checkSealed(last uint64) error {
	// The scan reaches the index frame only if every batch before it is intact.
	if s.IndexOffset == 0 || s.IndexOffset != s.IndexStart {
		return fmt.Errorf("corrupt data after byte %d", s.End)
	}
	// Entries above MaxIndex are allowed: deleting the end of the log leaves them in the file.
	if s.MaxIndex > last {
		return fmt.Errorf("segment ends at entry %d, expected %d", last, s.MaxIndex)
	}
	return nil
}

// checkTail verifies the tail and sets tornEnd. last is the last entry found.
func (s *Segment) checkTail(b []byte, last uint64) error {
	// The file had its full size before the metadata listed it.
	if int64(len(b)) < int64(s.SizeLimit) {
		return fmt.Errorf("segment is truncated: %d bytes, expected at least %d", len(b), s.SizeLimit)
	}
	// Deleting the start of the log raises MinIndex, but only to an entry that exists.
	if s.Len() > 0 && s.MinIndex > last {
		return fmt.Errorf("segment ends at entry %d, before its first entry %d", last, s.MinIndex)
	}
	if s.IndexOffset != 0 {
		// The process stopped before the metadata recorded the seal. No write follows a seal.
		return nil
	}
	s.tornEnd = DataEnd(b)
	return s.rows.checkTornWrite(b, s.End, s.tornEnd, last)
}

// scanBatches sets offsets, End and IndexOffset from the complete batches at the start of b. It
// stops at the first incomplete batch, or after the batch that seals the segment.
func (s *Segment) scanBatches(b []byte) {
	// These describe the current batch, and count only once its commit frame matches.
	var offsets []uint32
	var indexOffset uint64

	at := int64(segmentHeaderLen)
	for s.IndexOffset == 0 && at+frameHeaderLen <= int64(len(b)) {
		next := at + frameHeaderLen
		switch b[at] {
		case frameEntry:
			offsets = append(offsets, uint32(at))
			next += padded(payloadLen(b, at))
		case frameIndex:
			indexOffset = uint64(at + frameHeaderLen)
			next += padded(payloadLen(b, at))
		case frameCommit:
			if !commitMatches(b, s.End, at) {
				return
			}
			s.offsets = append(s.offsets, offsets...)
			s.IndexOffset = indexOffset
			s.End = next
			offsets = nil
		default:
			return
		}
		at = next
	}
}

// headerMatches reports whether b starts with the header of this segment.
func (s *Segment) headerMatches(b []byte) bool {
	h := appendSegmentHeader(nil, s.SegmentInfo)
	return string(b[:segmentHeaderLen]) == string(h)
}

// Read returns the row of entry i, which must be in the segment. The caller verifies the row.
func (s *Segment) Read(i uint64) ([]byte, error) {
	var header [frameHeaderLen]byte
	at := int64(s.offsets[i-s.BaseIndex])
	if _, err := s.f.ReadAt(header[:], at); err != nil {
		return nil, err
	}
	row := make([]byte, payloadLen(header[:], 0))
	if _, err := s.f.ReadAt(row, at+frameHeaderLen); err != nil {
		return nil, err
	}
	return row, nil
}

// Len returns the number of entries in the file, counted from BaseIndex. It includes deleted ones.
func (s *Segment) Len() uint64 { return uint64(len(s.offsets)) }

// Close closes the file.
func (s *Segment) Close() error { return s.f.Close() }

// ClearTorn overwrites a torn write with zeros and syncs f, the segment's file. It does nothing if
// there is none. Call it before any other write, since batches must be written over zeros.
func (s *Segment) ClearTorn(f types.WritableFile) error {
	if s.tornEnd <= s.End {
		return nil
	}
	if _, err := f.WriteAt(make([]byte, s.tornEnd-s.End), s.End); err != nil {
		return err
	}
	s.tornEnd = 0
	return f.Sync()
}

// Seal appends the index frame to f, the segment's file, unless it has one, and syncs it. The segment
// must not be empty. The caller then records IndexOffset in the metadata.
func (s *Segment) Seal(f types.WritableFile) error {
	if s.IndexOffset != 0 {
		// The process that wrote the frame may have been killed before its sync.
		return f.Sync()
	}
	seal := s.appendSeal(nil)
	if _, err := f.WriteAt(seal, s.End); err != nil {
		return err
	}
	s.IndexOffset = uint64(s.End) + frameHeaderLen
	s.End += int64(len(seal))
	return f.Sync()
}

// appendSeal appends the batch that seals the segment: an index frame and a commit frame.
func (s *Segment) appendSeal(dst []byte) []byte {
	start := len(dst)
	size := int64(indexEntryLen * len(s.offsets))
	dst = appendFrameHeader(dst, frameIndex, uint32(size))
	for _, offset := range s.offsets {
		dst = binary.LittleEndian.AppendUint32(dst, offset)
	}
	dst = append(dst, make([]byte, padded(size)-size)...)
	return appendFrameHeader(dst, frameCommit, crc32.Checksum(dst[start:], castagnoli))
}
