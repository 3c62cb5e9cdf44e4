package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
)

func TestUnknownVersionIsNewerUnlessTheChecksumMatches(t *testing.T) {
	key := []byte(currentTermKey)
	for name, tc := range map[string]struct {
		valid []byte
		read  func([]byte) error
	}{
		"row":    {appendRow(nil, entries(5, 5)[0]), func(b []byte) error { return decodeRow(5, b, &raft.Log{}) }},
		"value":  {sealValue(key, []byte("12345678")), func(b []byte) error { _, err := decodeLegacyValue(key, b); return err }},
		"record": {tallyRecord{}.encode(), func(b []byte) error { _, err := decodeTallyRecord(b); return err }},
		"note":   {[]byte{noteVersion}, func(b []byte) error { _, err := DecodeNote(b); return err }},
	} {
		for version := tc.valid[0] + 1; version != 0; version++ {
			for _, n := range []int{0, 1, 4, 9, 40, 900} {
				if err := tc.read(bytes.Repeat([]byte{version}, 1+n)); !errors.Is(err, datadir.ErrVersion) {
					t.Fatalf("%s of version %d with %d bytes: %v", name, version, n, err)
				}
			}
		}
		if name == "note" {
			continue // the snapshot file holds its checksum
		}
		for bit := range 8 {
			b := bytes.Clone(tc.valid)
			b[0] ^= 1 << bit
			if err := tc.read(b); err == nil || errors.Is(err, datadir.ErrVersion) {
				t.Errorf("%s with bit %d of its version flipped: %v", name, bit, err)
			}
		}
	}
}

// sealValue is a value of the stable store with its checksum, which covers the
// key too.
func sealValue(key, value []byte) []byte {
	out := make([]byte, 0, valueOverhead+len(value))
	out = append(append(out, rowVersion), value...)
	return binary.LittleEndian.AppendUint32(out, valueSum(key, value))
}
