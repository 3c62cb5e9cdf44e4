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

// boltVersion is the format of a bbolt file that raft-boltdb writes.
const boltVersion = 3

// tally describes the whole file. Every write stores it in the same transaction, so a
// stale page is detected even though its checksums are valid.
type tally struct {
	first, last     uint64 // 0, 0: empty. Rows outside the range await deletion.
	sum             uint64 // of the entries' checksums
	logTx, stableTx uint64 // the transactions that last wrote each record
	pending         uint64 // 1 if a DeleteRange follows, which cannot write a tally
}

func (t tally) txID() uint64 { return max(t.logTx, t.stableTx) }

// record is what we add to each of raft-boltdb's buckets. Only the one in the stable
// store has values: all of them, because raft-boltdb sets one key per transaction.
type record struct {
	tally
	values Values
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	return dst
}

func (r record) encode() []byte {
	b := appendNumbers([]byte{boltVersion}, r.first, r.last, r.sum, r.logTx, r.stableTx, r.pending)
	for _, k := range slices.Sorted(maps.Keys(r.values)) {
		b = appendNumbers(b, uint64(len(k)), uint64(len(r.values[k])))
		b = append(append(b, k...), r.values[k]...)
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// sealedWith reports whether b ends with the checksum of prefix and b[1:].
func sealedWith(prefix, b []byte) bool {
	return len(b) >= sumLen && uint64(valueSum(prefix, b[1:len(b)-4])) == rowSum(b)
}

func decodeRecord(b []byte) (r record, err error) {
	const fixed = sumLen + 6*8
	valid := sealedWith([]byte{boltVersion}, b)
	switch {
	case len(b) > 0 && b[0] > boltVersion && !valid && !sealedWith(tallyKey, b):
		return r, fmt.Errorf("%w: the file has format %d, this limitd reads up to %d", datadir.ErrVersion, b[0], boltVersion)
	case len(b) < fixed || b[0] != boltVersion || !valid:
		return r, errors.New("tally record is missing or has a checksum mismatch")
	}
	b = b[1 : len(b)-4]
	for _, n := range []*uint64{&r.first, &r.last, &r.sum, &r.logTx, &r.stableTx, &r.pending} {
		*n, b = number(b), b[8:]
	}
	r.values = Values{}
	for len(b) >= 16 {
		k, v, rest := number(b), number(b[8:]), b[16:]
		if n := uint64(len(rest)); k > n || v > n-k {
			break
		}
		r.values[string(rest[:k])], b = rest[k:k+v], rest[k+v:]
	}
	if len(b) > 0 {
		return r, errors.New("tally record has a truncated value")
	}
	return r, nil
}
