package logstore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
)

// Segments and bbolt files of format 2 store an entry as this row, in little-endian order:
//
//	version(1) term(8) type(1) data checksum(4)
//
// The index is not stored, but the checksum covers it, so a row is valid only in its own place.
const (
	rowVersion = 2

	rowTermOffset = 1
	rowTypeOffset = rowTermOffset + uint64Len
	rowDataOffset = rowTypeOffset + 1
	rowOverhead   = rowDataOffset + crc32.Size // length of a row without data
)

// entrySum returns the CRC32C of an entry's index, term, type and data. Every backend stores it,
// because neither bbolt nor raft-wal verifies an entry when reading it.
func entrySum(l *raft.Log) uint32 {
	var head [2*uint64Len + 1]byte
	binary.LittleEndian.PutUint64(head[:], l.Index)
	binary.LittleEndian.PutUint64(head[uint64Len:], l.Term)
	head[2*uint64Len] = byte(l.Type)
	return crc32.Update(crc32.Checksum(head[:], castagnoli), castagnoli, l.Data)
}

// appendRow appends the row of an entry.
func appendRow(dst []byte, l *raft.Log) []byte {
	dst = append(dst, rowVersion)
	dst = binary.LittleEndian.AppendUint64(dst, l.Term)
	dst = append(dst, byte(l.Type))
	dst = append(dst, l.Data...)
	return binary.LittleEndian.AppendUint32(dst, entrySum(l))
}

// decodeRow verifies the row of the entry at index and decodes it into l, which gets a copy of the
// data. After an error, l may hold unverified contents.
func decodeRow(index uint64, row []byte, l *raft.Log) error {
	sumOK := false
	if len(row) >= rowOverhead {
		*l = raft.Log{
			Index: index,
			Term:  binary.LittleEndian.Uint64(row[rowTermOffset:]),
			Type:  raft.LogType(row[rowTypeOffset]),
			Data:  bytes.Clone(row[rowDataOffset : len(row)-crc32.Size]),
		}
		sumOK = uint64(entrySum(l)) == trailingSum(row)
	}
	switch {
	case hasUnknownVersion(row, sumOK):
		return rowVersionError(fmt.Sprintf("the row of entry %d", index), row[0])
	case len(row) < rowOverhead:
		return fmt.Errorf("entry %d: row is too short (%d bytes)", index, len(row))
	case row[0] != rowVersion:
		return fmt.Errorf("entry %d: invalid row version %d", index, row[0])
	case !sumOK:
		return fmt.Errorf("entry %d: checksum mismatch", index)
	}
	return nil
}

// hasUnknownVersion reports whether b, a row or a value of format 2, comes from a release with
// another format. sumOK says whether its checksum is valid when it is read as rowVersion.
func hasUnknownVersion(b []byte, sumOK bool) bool {
	if len(b) == 0 || b[0] == 0 {
		return false // no release writes this, so it is corrupt
	}
	if sumOK {
		return false // the format is ours, and at most the version byte is corrupt
	}
	return b[0] != rowVersion
}

func rowVersionError(what string, version byte) error {
	return fmt.Errorf("%w: %s has format %d, this limitd reads %d", datadir.ErrVersion, what, version, rowVersion)
}
