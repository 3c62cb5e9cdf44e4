package walfile

import (
	"encoding/binary"
	"errors"
	"fmt"
)

const (
	sectorSize      = 512      // a disk writes this many bytes completely or not at all
	rowSearchBudget = 64 << 20 // bytes that hasRowOfLaterBatch checksums before it gives up
)

// errNotTorn means that a crash cannot explain the data after the last complete batch.
var errNotTorn = errors.New("not a torn write")

// Rows describes the caller's rows, so that they can be recognized in damaged data.
type Rows struct {
	Version  byte   // first byte of every row
	MinLen   int64  // length of the shortest row
	MaxBatch uint64 // upper bound on the entries in one batch

	// Valid reports whether row is the intact row of the entry at index.
	Valid func(index uint64, row []byte) bool
}

// DataEnd returns the offset after the last nonzero byte of b, or 0 if b is all zeros.
func DataEnd(b []byte) int64 {
	n := len(b)
	for n > 0 && b[n-1] == 0 {
		n--
	}
	return int64(n)
}

// checkTornWrite returns nil if b[from:to] is empty, or can be one batch that a crash cut short.
// Such a batch was never acknowledged. Anything else was complete once, and probably acknowledged,
// so it is reported as corrupt.
//
// b is the whole file. Its complete batches end at offset from with the entry last, and b[to:] is
// all zeros.
func (r Rows) checkTornWrite(b []byte, from, to int64, last uint64) error {
	if to <= from {
		return nil
	}
	corrupt := fmt.Errorf("corrupt data after byte %d: %w", from, errNotTorn)

	// Any trace of a later batch proves that the damaged one had been synced.
	frames := b[:min(padded(to), int64(len(b)))]
	if hasCompleteBatch(frames, from) || r.hasRowOfLaterBatch(frames, from, last) {
		return corrupt
	}
	// A sector at the start or in the middle of the batch did not reach the disk.
	if hasZeroSector(b, from, to) {
		return nil
	}
	// No sector is missing up to the commit frame, so the batch was written in full.
	if isFrame(b, padded(to)-frameHeaderLen, frameCommit) {
		return corrupt
	}
	// The only explanation left is that the batch's last sectors did not reach the disk.
	sectors := b[:min(roundUp(to, sectorSize), int64(len(b)))]
	if r.isBatchPrefix(sectors, from) {
		return nil
	}
	return corrupt
}

// hasCompleteBatch reports whether b[from:] has a commit frame that is followed by a complete batch.
// Lengths cannot be trusted in damaged data, so it tries every frame boundary.
func hasCompleteBatch(b []byte, from int64) bool {
	start := int64(-1) // offset after the previous commit frame, once one is found
	for at := from; at+frameHeaderLen <= int64(len(b)); at += frameAlign {
		if !isFrame(b, at, frameCommit) {
			continue
		}
		hasFrames := start >= 0 && at > start
		if hasFrames && commitMatches(b, start, at) {
			return true
		}
		start = at + frameHeaderLen
	}
	return false
}

// hasRowOfLaterBatch reports whether b[from:] has an intact row whose index is too high for the
// batch that follows the entry last. A row does not store its index, but its checksum covers it, so
// each possible index is tried. The result is false if that exhausts rowSearchBudget.
func (r Rows) hasRowOfLaterBatch(b []byte, from int64, last uint64) bool {
	budget := rowSearchBudget
	minFrameLen := frameHeaderLen + r.MinLen
	for at := padded(from); at+minFrameLen <= int64(len(b)) && budget > 0; at += frameAlign {
		row, ok := r.rowAt(b, at)
		if !ok {
			continue
		}
		maxRowsBefore := uint64((at - from) / minFrameLen)
		maxIndex := last + maxRowsBefore + 1
		for index := last + 1; index <= maxIndex && budget > 0; index++ {
			budget -= len(row)
			if r.Valid(index, row) && index > last+r.MaxBatch {
				return true
			}
		}
	}
	return false
}

// rowAt returns the row at b[at:], if that looks like an entry frame. It verifies no checksum.
func (r Rows) rowAt(b []byte, at int64) (row []byte, ok bool) {
	if !isFrame(b, at, frameEntry) {
		return nil, false
	}
	start := at + frameHeaderLen
	size := payloadLen(b, at)
	if size < r.MinLen || start+size > int64(len(b)) {
		return nil, false
	}
	return b[start : start+size], b[start] == r.Version
}

// hasZeroSector reports whether a sector that overlaps b[from:to] is all zeros. In the first sector
// it ignores the bytes before from, which belong to earlier batches.
func hasZeroSector(b []byte, from, to int64) bool {
	for at := from; at < to; {
		sectorEnd := min(roundUp(at+1, sectorSize), int64(len(b)))
		if DataEnd(b[at:sectorEnd]) == 0 {
			return true
		}
		at = sectorEnd
	}
	return false
}

// isBatchPrefix reports whether b[from:] can be the start of a batch that continues past the end of
// b: an unbroken chain of plausible entry and index frames, with no commit frame.
func (r Rows) isBatchPrefix(b []byte, from int64) bool {
	at := from
	if at == 0 {
		at = segmentHeaderLen // the first batch starts with the segment's header
	}
	for at+frameHeaderLen <= int64(len(b)) {
		payload := b[at+frameHeaderLen:]
		switch b[at] {
		case frameEntry:
			if len(payload) > 0 && payload[0] != r.Version {
				return false
			}
		case frameIndex:
			// An index starts with the offset of the first entry, which follows the header.
			if len(payload) >= indexEntryLen && binary.LittleEndian.Uint32(payload) != segmentHeaderLen {
				return false
			}
		default:
			return false
		}
		at += frameHeaderLen + padded(payloadLen(b, at))
	}
	return true
}
