package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"limitd/cluster/internal/datadir"
)

const (
	boltVersion = 3 // the format of a bbolt file that raft-boltdb writes

	tallyLen       = 6 * uint64Len // the fields of a tally
	valueHeaderLen = 2 * uint64Len // the lengths of a key and its value
)

// tally summarizes a whole bbolt file. A write stores it in the same transaction as the data, so a
// stale page is detected even though its checksums are valid.
type tally struct {
	first, last uint64 // range of the entries, or 0 and 0; rows outside it await deletion
	sum         uint64 // sum of the entries' checksums
	logTx       uint64 // the transaction that last wrote the log's tallyRecord
	stableTx    uint64 // the transaction that last wrote the stable store's tallyRecord

	// deletePending is 1 if the next transaction deletes rows, and otherwise 0. raft-boltdb cannot
	// store a tally in such a transaction, so the file may then be one transaction ahead.
	deletePending uint64
}

// txID returns the transaction that wrote t.
func (t tally) txID() uint64 { return max(t.logTx, t.stableTx) }

// tallyRecord is the stored form of a tally. A raft-boltdb transaction writes to one bucket only, so
// the log and the stable store each have a record, and the newer one describes the file.
//
// The stable store's record also holds all of its values. raft-boltdb sets one key per transaction,
// so this is how several values and the tally change atomically.
type tallyRecord struct {
	tally
	values Values
}

// encode returns the version, the tally, the values in key order and a checksum.
func (r tallyRecord) encode() []byte {
	b := appendUint64s([]byte{boltVersion}, r.first, r.last, r.sum, r.logTx, r.stableTx, r.deletePending)
	for _, k := range slices.Sorted(maps.Keys(r.values)) {
		b = appendUint64s(b, uint64(len(k)), uint64(len(r.values[k])))
		b = append(append(b, k...), r.values[k]...)
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeTallyRecord verifies and decodes a record. The values alias b.
func decodeTallyRecord(b []byte) (r tallyRecord, err error) {
	if isNewerRecord(b) {
		return r, fmt.Errorf("%w: the file has format %d, this limitd reads up to %d", datadir.ErrVersion, b[0], boltVersion)
	}
	wellFormed := len(b) >= valueOverhead+tallyLen && b[0] == boltVersion
	if !wellFormed || !sumMatches([]byte{boltVersion}, b) {
		return r, errors.New("tally record is missing or has a checksum mismatch")
	}
	b = valueBody(b)
	for _, field := range []*uint64{&r.first, &r.last, &r.sum, &r.logTx, &r.stableTx, &r.deletePending} {
		*field = decodeUint64(b)
		b = b[uint64Len:]
	}
	r.values = Values{}
	for len(b) >= valueHeaderLen {
		keyLen := decodeUint64(b)
		valueLen := decodeUint64(b[uint64Len:])
		rest := b[valueHeaderLen:]
		available := uint64(len(rest))
		if keyLen > available || valueLen > available-keyLen { // their sum could overflow
			break
		}
		r.values[string(rest[:keyLen])] = rest[keyLen : keyLen+valueLen]
		b = rest[keyLen+valueLen:]
	}
	if len(b) > 0 {
		return r, errors.New("tally record has a truncated value")
	}
	return r, nil
}

// isNewerRecord reports whether a later release wrote b. A higher version byte does not prove that:
// if the checksum is valid in a known format, the byte itself is corrupt.
func isNewerRecord(b []byte) bool {
	if len(b) == 0 || b[0] <= boltVersion {
		return false
	}
	validAsCurrent := sumMatches([]byte{boltVersion}, b)
	validAsLegacy := sumMatches(tallyKey, b)
	return !validAsCurrent && !validAsLegacy
}
